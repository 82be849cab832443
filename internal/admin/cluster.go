package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

// Members manages the cluster's membership. All methods are safe for concurrent use. A refusal is returned in
// the effect; an error means that there was no result.
type Members interface {
	// Cluster describes the members according to the replicated state, after a read barrier.
	Cluster(ctx context.Context) (adminapi.Cluster, error)
	// Token creates a join token that is valid once, within lifetime. If replace is not 0, that member is
	// removed once the new node has caught up. The error is ErrNoJoining or ErrListOfOne if no node may join.
	// site is as in command.TokenPut.
	Token(
		ctx context.Context, lifetime time.Duration, replace uint64, site string,
	) (adminapi.JoinToken, command.Effect, error)
	// Remove starts the removal of members, all in one configuration change.
	Remove(ctx context.Context, nodes []uint64) (command.Effect, error)
}

// Leadership controls which node leads the cluster. All methods are safe for concurrent use.
type Leadership interface {
	// Transfer moves leadership to a node, or to the best candidate if to is 0, and waits until it has moved.
	// The error wraps ErrNotMoved if it has not.
	Transfer(ctx context.Context, to uint64) error
	// Quorum reports whether this node can stop without the cluster losing its quorum.
	Quorum(ctx context.Context) (adminapi.Quorum, error)
}

// Service controls whether the node serves clients. All methods are safe for concurrent use.
type Service interface {
	// Service returns the current status.
	Service() adminapi.NodeService
	// Drain starts to move leadership and clients to other nodes, and spreads the disconnections over the given
	// period. A client may finish the messages that it holds for up to grace. The node is not ready and refuses clients
	// until Undrain or a restart.
	Drain(over, grace time.Duration) adminapi.NodeService
	// Undrain lets the node accept clients again.
	Undrain() adminapi.NodeService
	// Rebalance starts to close this node's connections in excess of the average across running nodes.
	Rebalance(ctx context.Context, over time.Duration) (adminapi.Rebalanced, error)
}

// These are errors of Members and Leadership.
var (
	// ErrNoJoining means that this node has no peer certificates, so no node can join it.
	ErrNoJoining = errors.New(
		`oncemq: this cluster was not created with "oncemq cluster init", so its nodes have no peer certificates`)
	// ErrListOfOne means that the cluster must not grow while this node's setting members names only itself.
	ErrListOfOne = errors.New("oncemq: this node lists only itself, so it could create a second cluster after losing " +
		"its volume; give it the whole list of members first, or none")
	// ErrNotMoved means that the leader has not changed.
	ErrNotMoved = errors.New("oncemq: leadership has not moved")
)

func (a *api) showService(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, a.Service.Service())
}

// UndrainQuery is the name under which one node tells another to undrain. The answer is an
// [adminapi.NodeService] as JSON.
const UndrainQuery = "undrain"

func (a *api) undrain(w http.ResponseWriter, r *http.Request) error {
	self := a.Service.Service().Node
	node := self
	if err := parameter(r.URL.Query(), "node", input.Number, &node); err != nil {
		return err
	}
	if node == self {
		return writeJSON(w, http.StatusOK, a.Service.Undrain())
	}
	var s adminapi.NodeService
	text, err := a.PeerActivity(r.Context(), node, UndrainQuery)
	if err = cmp.Or(err, json.Unmarshal(text, &s)); err != nil {
		return unavailable(fmt.Errorf("cannot ask that node: %w; retry, or undrain it at its own address", err))
	}
	if s.Node != node {
		return withStatus(http.StatusConflict, errors.New("that node runs an older version: undrain it at its own address"))
	}
	return writeJSON(w, http.StatusOK, s)
}

func (a *api) showCluster(w http.ResponseWriter, r *http.Request) error {
	c, err := a.Members.Cluster(r.Context())
	if err != nil {
		return unavailable(fmt.Errorf("cluster: %w; retry, here or on another node", err))
	}
	if c.Tokens == nil {
		c.Tokens = []adminapi.OpenToken{}
	}
	if a.Forming != nil {
		if reason := a.Forming(); reason != nil {
			c.Forming = reason.Error()
		}
	}
	return writeJSON(w, http.StatusOK, c)
}

const (
	// defaultLifetime and maxLifetime apply to join tokens.
	defaultLifetime = 24 * time.Hour
	maxLifetime     = 30 * 24 * time.Hour
)

func (a *api) createJoinToken(w http.ResponseWriter, r *http.Request) error {
	var want adminapi.JoinBody
	lifetime := defaultLifetime
	err := bodyOf(r, &want)
	if err == nil && want.Lifetime != "" {
		lifetime, err = time.ParseDuration(want.Lifetime)
	}
	if err != nil || lifetime < time.Minute || lifetime > maxLifetime {
		return badRequest(fmt.Errorf(`want {"lifetime": "24h", "replace": NODE, "site": NAME}, `+
			`all optional, a lifetime of 1m to %s`, maxLifetime))
	}
	token, eff, err := a.Members.Token(r.Context(), lifetime, want.Replace, want.Site)
	if err := failureOf(eff, err, adviseCheck); err != nil {
		return err
	}
	return writeJSON(w, http.StatusCreated, token)
}

func (a *api) removeMembers(w http.ResponseWriter, r *http.Request) error {
	var want adminapi.RemoveBody
	if err := bodyOf(r, &want); err != nil || len(want.Nodes) == 0 || len(want.Nodes) > command.MaxRemoved {
		return badRequest(fmt.Errorf(`want {"nodes": [NODE, ...]}, 1 to %d of them`, command.MaxRemoved))
	}
	eff, err := a.Members.Remove(r.Context(), want.Nodes)
	if err := failureOf(eff, err, adviseCheck); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, adminapi.Leaving{"leaving": want.Nodes})
}

func (a *api) transfer(w http.ResponseWriter, r *http.Request) error {
	var want adminapi.TransferBody
	if err := bodyOf(r, &want); err != nil || want.To == 0 {
		return badRequest(errors.New(`want {"to": NODE}`))
	}
	return a.moveLeadership(w, r, want.To)
}

func (a *api) stepDown(w http.ResponseWriter, r *http.Request) error {
	return a.moveLeadership(w, r, 0)
}

func (a *api) moveLeadership(w http.ResponseWriter, r *http.Request, to uint64) error {
	switch err := a.Leadership.Transfer(r.Context(), to); {
	case errors.Is(err, ErrNotMoved):
		return withStatus(http.StatusConflict, err)
	case err != nil:
		return unavailable(fmt.Errorf("moving leadership: %w", err))
	default:
		return writeJSON(w, http.StatusOK, adminapi.Leader{"leader": a.Node.Status().Leader})
	}
}

func (a *api) quorum(w http.ResponseWriter, r *http.Request) error {
	q, err := a.Leadership.Quorum(r.Context())
	if err != nil {
		return unavailable(fmt.Errorf("quorum: %w; retry", err))
	}
	return writeJSON(w, http.StatusOK, q)
}

const (
	// defaultOver and maxOver apply to the period over which drain and rebalance close connections.
	defaultOver = 10 * time.Second
	maxOver     = time.Hour
)

// periodOf reads a key's value, such as "10s". An empty one selects the default.
func periodOf(key, text string, byDefault time.Duration) (time.Duration, error) {
	period, err := time.ParseDuration(cmp.Or(text, byDefault.String()))
	if err != nil || period < 0 || period > maxOver {
		return 0, fmt.Errorf(`want {%q: "%s"}, optional, at most %s`, key, byDefault, maxOver)
	}
	return period, nil
}

func (a *api) drain(w http.ResponseWriter, r *http.Request) error {
	var want adminapi.OverBody
	if err := bodyOf(r, &want); err != nil {
		return badRequest(fmt.Errorf(`%w; want {"over": "10s", "grace": "8s"}`, err))
	}
	over, overErr := periodOf("over", want.Over, defaultOver)
	grace, graceErr := periodOf("grace", want.Grace, adminapi.DefaultGrace)
	if err := cmp.Or(overErr, graceErr); err != nil {
		return badRequest(err)
	}
	return writeJSON(w, http.StatusOK, a.Service.Drain(over, grace))
}

func (a *api) rebalance(w http.ResponseWriter, r *http.Request) error {
	var want adminapi.OverBody
	if err := bodyOf(r, &want); err != nil {
		return badRequest(fmt.Errorf(`%w; want {"over": "10s"}`, err))
	}
	if want.Grace != "" {
		return badRequest(errors.New(`only a drain takes "grace"; want {"over": "10s"}`))
	}
	over, err := periodOf("over", want.Over, defaultOver)
	if err != nil {
		return badRequest(err)
	}
	got, err := a.Service.Rebalance(r.Context(), over)
	if err != nil {
		return unavailable(fmt.Errorf("rebalance: %w; retry", err))
	}
	return writeJSON(w, http.StatusOK, got)
}

// bodyOf decodes a request's JSON body into a struct. An empty body leaves the struct unchanged.
func bodyOf(r *http.Request, into any) error {
	text, err := input.Read(r.Body, maxBody)
	if err != nil || len(text) == 0 {
		return err
	}
	if r.Header.Get("Content-Type") != "application/json" {
		return errors.New("the body must have Content-Type application/json")
	}
	return input.JSON(text, into)
}
