package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/security/auth"
)

func bridgeOperations() []operation {
	return []operation{
		op("listBridges", "GET /api/v1/bridges", "List bridges",
			viewer, (*api).listBridges, nil, listOf{"bridges", adminapi.Bridge{}}, ""),
		op("getBridge", "GET /api/v1/bridges/{name}", "Read a bridge",
			viewer, (*api).readBridge, nil, adminapi.Bridge{}, ""),
		op("putBridge", "PUT /api/v1/bridges/{name}",
			"Create a bridge or change how it connects; with If-None-Match: *, only create it",
			manager, (*api).putBridge, adminapi.NewBridge{}, adminapi.Done{}, "removing store-in-clear"),
		op("deleteBridge", "DELETE /api/v1/bridges/{name}", "Remove a bridge once its ends agree on the messages in flight",
			manager, changeBridge(command.BridgeRemove), nil, adminapi.Done{}, "force"),
		op("pauseBridge", "PUT /api/v1/bridges/{name}/pause", "Pause a bridge",
			manager, changeBridge(command.BridgePause), nil, adminapi.Done{}, ""),
		op("resumeBridge", "DELETE /api/v1/bridges/{name}/pause", "Resume a bridge that is paused or done",
			manager, changeBridge(command.BridgeResume), nil, adminapi.Done{}, ""),
		op("resetBridge", "POST /api/v1/bridges/{name}/reset",
			"Let a halted bridge go on; messages may be missing or cross again",
			manager, changeBridge(command.BridgeReset), nil, adminapi.Done{}, ""),
		op("listBridgeEnds", "GET /api/v1/bridge-ends",
			"List the sources and targets that other clusters' bridges have here",
			viewer, (*api).listBridgeEnds, nil, listOf{"bridge-ends", adminapi.BridgeEnd{}}, ""),
		op("releaseBridgeEnd", "DELETE /api/v1/bridge-ends/{name}",
			"Forget another cluster's bridge: return the messages that it holds, and delete its subscription",
			manager, changeBridge(command.BridgeRelease), nil, adminapi.Done{}, ""),
	}
}

// explainBridge says what each state means, and what to do about it. %s is the bridge's name.
var explainBridge = map[command.BridgeState]string{
	command.BridgeConnecting: "It is not connected to both ends, and keeps trying. Messages wait at the source.",
	command.BridgeRunning:    "It moves messages as they arrive.",
	command.BridgeBlocked: "An end is missing or refuses the bridge's user, the target is full, or the source " +
		"withholds its messages. They wait at the source. It goes on by itself, unless the last error asks for more.",
	command.BridgePausing: "It will be paused once it has reached both ends, to learn which messages have crossed.",
	command.BridgeRemoving: "It will be removed once it has reached both ends, to learn which messages have crossed. " +
		`"oncemq bridge rm %s --force" does not wait, but may leave copies of them at the source.`,
	command.BridgePaused: `It is paused. "oncemq bridge resume %s" starts it again.`,
	command.BridgeDone:   `Its source delivered no more. Remove it, or start it again with "oncemq bridge resume %s".`,
	command.BridgeHalted: "It could lose or repeat messages if it went on. The last error says why. " +
		`Remove the cause or, if an end was restored, check what it has lost. Then run ` +
		`"oncemq bridge reset %s".`,
}

func describeBridge(x *state.BridgeInfo) adminapi.Bridge {
	b := adminapi.Bridge{
		Name: x.Name, BridgeSpec: adminapi.ShowBridge(&x.Bridge), Password: x.Password != "", State: x.State.String(),
		Why: strings.ReplaceAll(explainBridge[x.State], "%s", x.Name), Node: uint64(x.Node), Error: x.Error,
		ErrorAt: apivalue.Time(x.ErrorAt), Moved: x.Moved,
	}
	if x.RemoteEnd {
		b.RemoteEnd = x.ClaimName
	}
	if x.RemoteEnd && x.State == command.BridgeHalted {
		b.Why += fmt.Sprintf(" Removing it instead may leave its end %s on the other broker.", x.ClaimName)
	}
	if x.From.Local() {
		b.Waiting, b.Oldest = &x.Waiting, &x.Oldest
	}
	return b
}

func (a *api) listBridges(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.BridgeInfo, adminapi.Bridge]{
		key: "bridges", page: (*state.View).BridgesPage,
		show: func(x *state.BridgeInfo) (adminapi.Bridge, string) { return describeBridge(x), toCluster },
	}.write(a, w, r)
}

func (a *api) readBridge(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	notFound := fmt.Errorf("there is no bridge %.300q; see oncemq bridge ls", name)
	return writeFound(a, w, r, notFound, func(v *state.View) (adminapi.Bridge, bool) {
		if x, ok := v.Bridge(name, a.now().UnixMilli()); ok {
			return describeBridge(&x), true
		}
		return adminapi.Bridge{}, false
	})
}

// checkBridgePassword returns an error if want has a password that must not be stored.
func (a *api) checkBridgePassword(r *http.Request, want *adminapi.NewBridge) error {
	switch {
	case want.Password == "":
		return nil
	case want.Secret != "":
		return errors.New("give either a password or a secret, not both")
	case want.User == "" || len(want.Password) > auth.MaxPassword || strings.ContainsRune(want.Password, 0):
		return fmt.Errorf("a password needs a user, and has up to %d bytes of text", auth.MaxPassword)
	case a.HasBridgeSecrets != nil && a.HasBridgeSecrets():
		return errors.New("this node has the setting bridge-secrets, so it stores no password: " +
			"put it in a file there on every node, and name that with --secret")
	case r.URL.Query().Get("store-in-clear") != "true":
		return errors.New("the password would lie in clear in the nodes' data and backups: put it in a file in the " +
			"directory of the setting bridge-secrets on every node, and name that with --secret; " +
			"or accept the risk with --store-in-clear")
	}
	return nil
}

func (a *api) putBridge(w http.ResponseWriter, r *http.Request) error {
	var want adminapi.NewBridge
	err := bodyOf(r, &want)
	put, invalid := want.Parse(r.PathValue("name"))
	err = cmp.Or(err, invalid, a.checkBridgePassword(r, &want))
	if err != nil {
		return badRequest(err)
	}
	exists := func(v *state.View) bool {
		_, ok := v.Bridge(put.Bridge.Name, 0)
		return ok
	}
	if err := a.refuseIfNew(r, selector.CheckQuotes(want.Selector), exists); err != nil {
		return err
	}
	put.Bridge.Password, put.OnlyNew = command.Secret(want.Password), conditional(r)
	conflict, err := read(a, r, func(v *state.View) error {
		return checkBridgeEdit(v, put, r.URL.Query().Get("removing") == "true")
	})
	if err != nil {
		return err
	}
	if conflict != nil {
		return withStatus(http.StatusConflict, conflict)
	}
	e, err := a.Node.Request(r.Context(), put)
	if e.Refusal != nil && e.Refusal.Condition == command.CondPrecondition && put.OnlyNew {
		return withStatus(http.StatusPreconditionFailed, errors.New(e.Refusal.Description))
	}
	if err := failureOf(e, err, adviseCheck); err != nil {
		return err
	}
	return writeJSON(w, putStatus(e.Existed), adminapi.Done{Name: put.Bridge.Name, Existed: e.Existed})
}

// checkBridgeEdit returns why put must not change the existing bridge of its name, or nil.
func checkBridgeEdit(v *state.View, put *command.BridgePut, evenIfRemoving bool) error {
	switch b, exists := v.Bridge(put.Bridge.Name, 0); {
	case !exists || put.OnlyNew:
	case b.State == command.BridgeRemoving && !evenIfRemoving:
		return fmt.Errorf("bridge %q exists, and is removing", b.Name)
	case b.FixedUser && b.User != put.Bridge.User:
		return fmt.Errorf("bridge %q would lose its place with another user, because it has not connected since "+
			"both clusters reached feature level 5: finalize both, then pause and resume it; or remove it and add "+
			"it again", b.Name)
	}
	return nil
}

func changeBridge(action command.BridgeAction) handler {
	return func(a *api, w http.ResponseWriter, r *http.Request) error {
		c := &command.BridgeChange{Name: r.PathValue("name"), Action: action}
		if action == command.BridgeRemove && r.URL.Query().Get("force") == "true" {
			c.Action = command.BridgeDelete
		}
		if _, err := a.change(r, c); err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, adminapi.Done{Name: c.Name, Existed: true})
	}
}

func (a *api) listBridgeEnds(w http.ResponseWriter, r *http.Request) error {
	claims, err := read(a, r, (*state.View).BridgeClaims)
	if err != nil {
		return err
	}
	var all []adminapi.BridgeEnd
	for _, k := range claims {
		side := map[bool]string{true: "source", false: "target"}[k.Source]
		all = append(all, adminapi.BridgeEnd{
			Name: k.Name, User: k.Principal, Side: side, Connected: k.Connected, Moved: k.Moved, Held: k.Held,
		})
	}
	slices.SortFunc(all, func(x, y adminapi.BridgeEnd) int {
		return cmp.Or(cmp.Compare(x.Name, y.Name), cmp.Compare(x.User, y.User), cmp.Compare(x.Side, y.Side))
	})
	return writePage(w, r, "bridge-ends", "", all)
}
