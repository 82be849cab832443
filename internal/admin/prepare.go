package admin

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// OutcomeRetention explains how long the outcome of a transaction is kept.
const OutcomeRetention = "An outcome is kept until its client confirms that it has learned it, and at most 24 hours " +
	"after its session has ended. A transaction token keeps its newest 1,000 outcomes until its client closes it, or " +
	"until 24 hours after its last use."

// whyNoRecord has the values of Outcome.Why for the state expired.
var whyNoRecord = map[state.NoRecord]string{
	state.NoSession: "The cluster does not know its session: the client closed it after learning every outcome, it " +
		"ended more than 24 hours ago, it was removed as a leftover, or the ID is mistyped or of another cluster.",
	state.OtherTimeline: "The ID is not of this timeline: it is from before a restore or a forced recovery, mistyped, " +
		"or of another cluster.",
	state.Acknowledged: "Its client has confirmed that it learned the outcome, so look in that application's log.",
	state.TokenMovedOn: "Its transaction token has been used for a transaction whose number is at least 1,000 higher.",
}

// hexPrefix starts an XID that is shown in hexadecimal.
const hexPrefix = "hex:"

// ShowXID formats an XID for display. Printable ASCII without spaces is returned unchanged, and anything else
// as "hex:" followed by its bytes.
func ShowXID(xid string) string {
	if strings.HasPrefix(xid, hexPrefix) || strings.ContainsFunc(xid, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return hexPrefix + hex.EncodeToString([]byte(xid))
	}
	return xid
}

// parseXID is the inverse of ShowXID.
func parseXID(shown string) (xid string, ok bool) {
	xid, isHex := strings.CutPrefix(shown, hexPrefix)
	if isHex {
		b, err := hex.DecodeString(xid)
		if err != nil {
			return "", false
		}
		xid = string(b)
	}
	return xid, xid != "" && len(xid) <= command.MaxXID
}

func (a *api) listTransactions(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.BranchInfo, adminapi.Transaction]{
		key: "transactions", page: (*state.View).BranchesPage, show: a.showTransaction,
	}.write(a, w, r)
}

func (a *api) showTransaction(b *state.BranchInfo) (shown adminapi.Transaction, address string) {
	x := adminapi.Transaction{
		XID: ShowXID(b.XID), User: b.Principal, Client: b.ContainerID, State: b.Outcome.String(),
		PreparedAt: apivalue.Time(b.Prepared), DecidedAt: apivalue.Time(b.Decided),
		Age: max(0, a.now().UnixMilli()-b.Prepared) / 1000, Heuristic: b.Decided != 0, Sends: b.Sends, Holds: b.Holds,
	}
	if !b.Tx.IsZero() {
		x.ID = b.Tx.String()
	}
	return x, toCluster
}

func (a *api) showOutcome(w http.ResponseWriter, r *http.Request) error {
	id, _, err := command.ParseTokenTx(r.PathValue("id"))
	if err != nil {
		return badRequest(err)
	}
	e, err := a.change(r, &command.Outcome{Tx: id})
	if err != nil {
		return err
	}
	xid, _ := e.Detail.(string)
	o := adminapi.Outcome{
		ID: id.String(), XID: ShowXID(xid), State: e.Outcome.String(), Reason: e.Reason, DecidedAt: apivalue.Time(e.Wall),
	}
	if e.Outcome == command.TxOpen {
		o.Why = adminapi.WhyOpen
	}
	if e.Outcome == command.TxExpired {
		why, err := read(a, r, func(v *state.View) state.NoRecord { return v.WhyNoRecord(id) })
		if err != nil {
			return err
		}
		o.Why, o.Retention = whyNoRecord[why], OutcomeRetention
	}
	return writeJSON(w, http.StatusOK, o)
}

// decideTransaction serves POST /api/v1/transactions/commit, /rollback and /forget, with the parameters user
// and xid.
func (a *api) decideTransaction(w http.ResponseWriter, r *http.Request) error {
	user, shown := r.URL.Query().Get("user"), r.URL.Query().Get("xid")
	fail := func(status int, why string) error {
		return withStatus(status, fmt.Errorf("transaction %.600q of user %.300q: %s", shown, user, why))
	}
	action := command.BranchActions[r.PathValue("action")]
	xid, ok := parseXID(shown)
	if !ok || user == "" || action == 0 || action == command.BranchList {
		return fail(http.StatusBadRequest,
			"want commit, rollback or forget, with the user and xid from the list of transactions")
	}
	e, err := command.Effect{Pending: true}, error(nil)
	for e.Pending && err == nil {
		e, err = a.Node.Request(r.Context(), &command.Branch{Action: action, Principal: user, XID: xid})
	}
	switch {
	case err != nil:
		return fail(http.StatusServiceUnavailable, err.Error()+"; it is safe to retry, here or on another node")
	case e.Refusal != nil:
		return fail(refusalStatus(e.Refusal), e.Refusal.Description)
	case e.Outcome == command.TxExpired:
		return fail(http.StatusNotFound, "not found")
	case action != command.BranchForget && (action == command.BranchCommit) != (e.Outcome == command.TxCommitted):
		return fail(http.StatusConflict, "it was already decided, and stays "+e.Outcome.String())
	case action != command.BranchForget && e.Reason != command.ReasonHeuristic:
		return writeJSON(w, http.StatusOK,
			adminapi.Outcome{XID: shown, User: user, State: e.Outcome.String(), Why: "its owner had decided it already"})
	default:
		a.Logger.Warn("an operator decided or forgot a prepared transaction", "event", "audit.heuristic", "user",
			callerOf(r).name, "action", r.PathValue("action"), "owner", user, "xid", ShowXID(xid), "state",
			e.Outcome.String())
		return writeJSON(w, http.StatusOK, adminapi.Outcome{XID: shown, User: user, State: e.Outcome.String()})
	}
}
