package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

// Members manages the cluster's membership. All methods are safe for concurrent use. A refusal is returned in
// the effect; an error means that there was no result.
type Members interface {
	// Cluster describes the members according to the replicated state, after a read barrier.
	Cluster(ctx context.Context) (Cluster, error)
	// Token creates a join token that is valid once, within lifetime. If replace is not 0, that member is
	// removed once the new node has caught up. The error is ErrNoJoining or ErrListOfOne if no node may join.
	// site is as in command.TokenPut.
	Token(ctx context.Context, lifetime time.Duration, replace uint64, site string) (JoinToken, command.Effect, error)
	// Remove starts the removal of members, all in one configuration change.
	Remove(ctx context.Context, nodes []uint64) (command.Effect, error)
}

// Leadership controls which node leads the cluster. All methods are safe for concurrent use.
type Leadership interface {
	// Transfer moves leadership to a node, or to the best candidate if to is 0, and waits until it has moved.
	// The error wraps ErrNotMoved if it has not.
	Transfer(ctx context.Context, to uint64) error
	// Quorum reports whether this node can stop without the cluster losing its quorum.
	Quorum(ctx context.Context) (Quorum, error)
}

// Service controls whether the node serves clients. All methods are safe for concurrent use.
type Service interface {
	// Service returns the current status.
	Service() NodeService
	// Drain starts to move leadership and clients to other nodes, and spreads the disconnections over the given
	// period. A client may finish the messages that it holds for up to grace. The node is not ready and refuses clients
	// until Undrain or a restart.
	Drain(over, grace time.Duration) NodeService
	// Undrain lets the node accept clients again.
	Undrain() NodeService
	// Rebalance starts to close this node's connections in excess of the average across running nodes.
	Rebalance(ctx context.Context, over time.Duration) (Rebalanced, error)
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

// Cluster is the response to GET /api/v1/cluster.
type Cluster struct {
	ID       string   `json:"cluster"`
	Timeline uint16   `json:"timeline"`
	Node     uint64   `json:"node"`   // the node that responded
	Leader   uint64   `json:"leader"` // 0 if unknown
	Members  []Member `json:"members"`
	// Forming is the reason why a new cluster is not open yet. Members then lacks those that have not joined. Later
	// it names the listed nodes that belong to another cluster, or have another secret.
	Forming string `json:"forming,omitempty"`
	// Site is the active site. The members of any other are standbys, or become so in a switchover.
	Site string `json:"site"`
	// Level is the cluster's feature level, and LevelBy the version that raised it. Supported is the highest
	// level that every member's binary supports; finalize can raise Level to it.
	Level     uint32 `json:"level"`
	LevelBy   string `json:"level_by"`
	Supported uint32 `json:"supported"`
	// Skipped lists the indexes of entries that "recover skip" discarded. TimeSet describes the last "cluster
	// set-time", if there was one.
	Skipped []uint64 `json:"skipped,omitempty"`
	TimeSet *TimeSet `json:"time_set,omitempty"`
	// BackupAge is the age in seconds of the last backup of this timeline that was stored and verified, if any.
	BackupAge *float64 `json:"backup_age_seconds,omitempty"`
	// Tokens lists the unused join tokens.
	Tokens []OpenToken `json:"tokens"`
}

// Member is a member of the cluster.
type Member struct {
	Node uint64 `json:"node"`
	Name string `json:"name"`
	Site string `json:"site"`
	// Role is voter, learner, standby, or joining for a member that is not yet in the Raft configuration.
	Role string `json:"role"`
	// Lag is set for a standby, while there is a leader to measure it.
	Lag *Lag `json:"lag,omitempty"`
	// Leaving reports that the member will be removed as soon as that is safe.
	Leaving bool `json:"leaving"`
	// Up reports that the member currently takes part in the cluster.
	Up bool `json:"up"`
	// AvoidsLeading reports that the member has the setting avoid-leading.
	// It is absent while the answering node cannot reach that member.
	AvoidsLeading bool `json:"avoids_leading,omitempty"`
	// Connections counts the member's clients.
	Connections uint64 `json:"connections"`
	// Level is the highest feature level that the member's binary supports.
	Level uint32 `json:"level"`
	// Peer, AMQP, AMQPS and Admin are the member's advertised addresses. Any of them may be empty.
	Peer  string    `json:"peer"`
	AMQP  string    `json:"amqp"`
	AMQPS string    `json:"amqps"`
	Admin string    `json:"admin"`
	Added time.Time `json:"added"`
}

// OpenToken describes an unused join token. The cluster does not store its secret.
type OpenToken struct {
	Expires time.Time `json:"expires"`
	Replace uint64    `json:"replace"` // the member to replace, or 0
}

// JoinToken is the response to POST /api/v1/cluster/tokens. Token is a secret.
type JoinToken struct {
	Token   string    `json:"token"`
	Expires time.Time `json:"expires"`
}

// Quorum is the response to GET /api/v1/node/quorum.
type Quorum struct {
	// MayStop reports that the cluster keeps its quorum without this node.
	MayStop bool `json:"may_stop"`
	// Why explains MayStop in a sentence.
	Why string `json:"why"`
}

// NodeService is the response to /api/v1/node, /node/drain and /node/undrain.
type NodeService struct {
	Node        uint64 `json:"node"`
	Drained     bool   `json:"drained"`
	Leads       bool   `json:"leads"`
	Connections int    `json:"connections"`
}

// Rebalanced is the response to POST /api/v1/node/rebalance.
type Rebalanced struct {
	// Connections counts this node's clients, and Average is the mean across running nodes, rounded up. Closing
	// is how many connections are being closed.
	Connections int `json:"connections"`
	Average     int `json:"average"`
	Closing     int `json:"closing"`
}

func (a *api) showService(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, a.Service.Service())
}

func (a *api) undrain(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, a.Service.Undrain())
}

func (a *api) showCluster(w http.ResponseWriter, r *http.Request) error {
	c, err := a.Members.Cluster(r.Context())
	if err != nil {
		return unavailable(fmt.Errorf("cluster: %w; retry, here or on another node", err))
	}
	if c.Tokens == nil {
		c.Tokens = []OpenToken{}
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
	var want joinBody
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
	var want removeBody
	if err := bodyOf(r, &want); err != nil || len(want.Nodes) == 0 || len(want.Nodes) > command.MaxRemoved {
		return badRequest(fmt.Errorf(`want {"nodes": [NODE, ...]}, 1 to %d of them`, command.MaxRemoved))
	}
	eff, err := a.Members.Remove(r.Context(), want.Nodes)
	if err := failureOf(eff, err, adviseCheck); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, map[string]any{"leaving": want.Nodes})
}

func (a *api) transfer(w http.ResponseWriter, r *http.Request) error {
	var want transferBody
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
		return writeJSON(w, http.StatusOK, map[string]any{"leader": a.Node.Status().Leader})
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

// DefaultGrace is how long a drain or rebalance lets a client finish its messages. With it, the released systemd unit's
// "cluster drain --over 3s --timeout 10s" succeeds.
const DefaultGrace = 8 * time.Second

// periodOf reads a key's value, such as "10s". An empty one selects the default.
func periodOf(key, text string, byDefault time.Duration) (time.Duration, error) {
	period, err := time.ParseDuration(cmp.Or(text, byDefault.String()))
	if err != nil || period < 0 || period > maxOver {
		return 0, fmt.Errorf(`want {%q: "%s"}, optional, at most %s`, key, byDefault, maxOver)
	}
	return period, nil
}

func (a *api) drain(w http.ResponseWriter, r *http.Request) error {
	var want overBody
	if err := bodyOf(r, &want); err != nil {
		return badRequest(fmt.Errorf(`%w; want {"over": "10s", "grace": "8s"}`, err))
	}
	over, overErr := periodOf("over", want.Over, defaultOver)
	grace, graceErr := periodOf("grace", want.Grace, DefaultGrace)
	if err := cmp.Or(overErr, graceErr); err != nil {
		return badRequest(err)
	}
	return writeJSON(w, http.StatusOK, a.Service.Drain(over, grace))
}

func (a *api) rebalance(w http.ResponseWriter, r *http.Request) error {
	var want overBody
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

type joinBody struct {
	Lifetime string `json:"lifetime"`
	Replace  uint64 `json:"replace"`
	Site     string `json:"site"`
}

type removeBody struct {
	Nodes []uint64 `json:"nodes"`
}

type transferBody struct {
	To uint64 `json:"to"`
}

// overBody serves both a drain and a rebalance, because generated clients know it by this name.
type overBody struct {
	Over string `json:"over"`
	// Grace is how long a drain lets a client finish the messages that it holds, such as "1m". The default is 8 s.
	Grace string `json:"grace"`
}
