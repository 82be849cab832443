package admin

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/command"
)

// Transactions tells of prepared transactions (C15). Safe for concurrent use.
type Transactions interface {
	// Prepared lists, by user and xid and behind a read barrier, those that are undecided, and those of whose heuristic outcome the owner wasn't told (C7).
	Prepared(ctx context.Context) ([]Transaction, error)
}

// Transaction is one of "transactions" in the answer of GET /api/v1/transactions.
type Transaction struct {
	// XID is as ShowXID writes it; ID is "token/n", empty where it has none.
	XID string `json:"xid"`
	ID  string `json:"id,omitempty"`
	// User and Client (its container-id) have prepared it.
	User   string `json:"user"`
	Client string `json:"client"`
	// State is prepared or, by an operator, committed or rolled-back.
	State      string    `json:"state"`
	PreparedAt time.Time `json:"prepared-at"`
	DecidedAt  time.Time `json:"decided-at,omitzero"`
	// Sends and Holds count by address the messages that it will store, and those that it keeps from other consumers.
	Sends map[string]int `json:"sends"`
	Holds map[string]int `json:"holds"`
}

// hexPrefix begins an xid that isn't shown as it is.
const hexPrefix = "hex:"

// ShowXID is an xid for people: itself where it is printable ASCII without spaces, else "hex:" and its bytes.
func ShowXID(xid string) string {
	if strings.HasPrefix(xid, hexPrefix) || strings.ContainsFunc(xid, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return hexPrefix + hex.EncodeToString([]byte(xid))
	}
	return xid
}

// parseXID reads what ShowXID wrote.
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

func (a *api) listTransactions(w http.ResponseWriter, r *http.Request) {
	all, err := a.transactions.Prepared(r.Context())
	if err != nil {
		writeError(w, http.StatusServiceUnavailable, fmt.Errorf("transactions: %w; ask again, or another node", err))
		return
	}
	writeJSON(w, http.StatusOK, map[string]any{"transactions": all})
}

// decideTransaction is POST /api/v1/transactions/commit, /rollback and /forget, with the parameters user and xid.
func (a *api) decideTransaction(w http.ResponseWriter, r *http.Request) {
	user, shown := r.URL.Query().Get("user"), r.URL.Query().Get("xid")
	fail := func(status int, why string) {
		writeError(w, status, fmt.Errorf("transaction %.600q of user %.300q: %s", shown, user, why))
	}
	action := command.BranchActions[r.PathValue("action")]
	xid, ok := parseXID(shown)
	if !ok || user == "" || action == 0 || action == command.BranchList {
		fail(http.StatusBadRequest, "want commit, rollback or forget, with user and xid as the list of transactions has them")
		return
	}
	e, err := command.Effect{Owed: true}, error(nil)
	for e.Owed && err == nil {
		e, err = a.node.Request(r.Context(), &command.Branch{Action: action, Principal: user, XID: xid})
	}
	switch {
	case err != nil:
		fail(http.StatusServiceUnavailable, err.Error()+"; it is safe to ask again, here or at another node")
	case e.Refusal != nil:
		fail(refusalStatus(e.Refusal), e.Refusal.Description)
	case e.Outcome == command.TxExpired:
		fail(http.StatusNotFound, "it isn't known")
	case action != command.BranchForget && (action == command.BranchCommit) != (e.Outcome == command.TxCommitted):
		fail(http.StatusConflict, "it was decided before, and stays "+e.Outcome.String())
	default:
		a.logger.Warn("an operator has dealt with a prepared transaction", "action", r.PathValue("action"), "user", user, "xid", ShowXID(xid), "state", e.Outcome)
		writeJSON(w, http.StatusOK, map[string]any{"xid": shown, "user": user, "state": e.Outcome.String()})
	}
}
