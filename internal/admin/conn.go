package admin

import (
	"context"
	"maps"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// Connection describes a client connection on any node.
type Connection struct {
	ID       string `json:"id"`
	Node     uint64 `json:"node"`
	NodeName string `json:"node_name"`
	User     string `json:"user"`
	// Client is the connection's container ID, or the client ID that it has set.
	Client    string `json:"client"`
	Consumers int    `json:"consumers"`
	// Protocol is amqp, openmq, core, stomp or openwire.
	Protocol string `json:"protocol"`
	Socket
	// OldPassword is true if it has logged in with a password that is no longer its user's newest.
	OldPassword bool `json:"old_password"`
}

// Socket holds the details that only the connection's node knows. It is zero if that node does not respond, or
// runs an older version.
type Socket struct {
	// Name is what the program calls itself, if anything. Nothing verifies it, and it need not be unique.
	Name string `json:"name"`
	// Address is the client's host and port, and Since when it connected.
	Address string    `json:"address"`
	Since   time.Time `json:"since,omitzero"`
	// BytesIn came from the client and BytesOut went to it, not counting the login, TLS and WebSocket.
	BytesIn  uint64 `json:"bytes_in"`
	BytesOut uint64 `json:"bytes_out"`
	// TLS is the version, 1.2 or 1.3, or none. Certificate is the subject of the client's certificate, if it has one.
	TLS         string `json:"tls"`
	Certificate string `json:"certificate"`
	// Login is scram, password, certificate, ldap, oidc, anonymous, or internal for a bridge of this cluster.
	Login string `json:"login"`
}

// Consumer describes a link that receives messages. Connection is "0" while the link waits for its client to
// reconnect.
type Consumer struct {
	Address    string `json:"address"`
	Link       string `json:"link"`
	Connection string `json:"connection"`
	User       string `json:"user"`
	Client     string `json:"client"`
	// Name is the start of what the program calls itself, if anything. It needs feature level 8.
	Name     string `json:"name"`
	Selector bool   `json:"selector"`
	// SelectorText is equivalent to the link's selector combined with that of its subscription.
	SelectorText string `json:"selector_text"`
	// Credit is how many more messages the consumer will take, and Held how many it has not settled. Unsettled
	// is the age of the oldest unsettled delivery, in seconds.
	Credit    uint32 `json:"credit"`
	Held      uint32 `json:"held"`
	Unsettled uint64 `json:"unsettled_s"`
	// Resumes is true if it keeps its unsettled messages when it reconnects.
	Resumes bool `json:"resumes"`
}

func (a *api) listConnections(w http.ResponseWriter, r *http.Request) error {
	current := map[string]auth.PasswordID{} // by user
	names := map[command.NodeID]string{}
	found, err := read(a, r, func(v *state.View) []state.ConnInfo {
		for _, m := range v.Members() {
			names[m.ID] = m.Name
		}
		all := v.Connections()
		for i := range all {
			if name := all[i].Principal; current[name] == 0 {
				u, _ := v.User(name)
				current[name] = auth.CurrentPassword(&u.Keys)
			}
		}
		return all
	})
	if err != nil {
		return err
	}
	nodes := map[command.NodeID]bool{}
	for i := range found {
		nodes[found[i].Node] = true
	}
	sockets := a.socketsAt(r.Context(), nodes)
	return writePage(w, r, "connections", "", showAll(found, func(c *state.ConnInfo) Connection {
		id := showID(c.Conn)
		used := sockets[id].Password
		return Connection{
			ID: id, Node: uint64(c.Node), User: c.Principal, Client: c.ContainerID, Consumers: c.Links,
			NodeName: names[c.Node], Protocol: c.Protocol.String(), Socket: sockets[id].Socket,
			OldPassword: used != 0 && used != current[c.Principal] && c.Principal != command.Anonymous,
		}
	}))
}

// socketsAt returns the sockets of some nodes, by the ID of their connection. It omits those that cannot be asked.
func (a *api) socketsAt(ctx context.Context, nodes map[command.NodeID]bool) map[string]peerSocket {
	sockets := map[string]peerSocket{}
	if len(nodes) == 0 {
		return sockets
	}
	parts, _, _ := a.askMembers(ctx, connectionsList, func(m *state.MemberInfo) bool { return nodes[m.ID] })
	for _, x := range parts {
		maps.Copy(sockets, x.Connections)
	}
	return sockets
}

// closeConnection asks the connection's own node to close it, so that this node delivers nothing that another consumer
// has got meanwhile. If that takes half of the request's time, it ends the connection without that node.
func (a *api) closeConnection(w http.ResponseWriter, r *http.Request) error {
	id := command.ConnID(pathID(r))
	level, err := read(a, r, levelOf)
	if err != nil {
		return err
	}
	byGateway := command.CloseByGateway.In(level)
	if _, err := a.change(r, &command.ConnClose{Target: id, ByGateway: byGateway}); err != nil {
		return err
	}
	if byGateway && !a.awaitClosed(r.Context(), id) {
		// A refusal means only that the connection has closed by now.
		_, err := a.Node.Request(r.Context(), &command.ConnClose{Target: id})
		if err := failureOf(command.Effect{}, err, adviseRetry); err != nil {
			return err
		}
	}
	return writeJSON(w, http.StatusOK, Done{Name: r.PathValue("id"), Existed: true})
}

// awaitClosed reports whether a connection that this node's replica knows ends within half of a request's time.
func (a *api) awaitClosed(ctx context.Context, id command.ConnID) bool {
	ctx, cancel := context.WithTimeout(ctx, a.RequestTimeout/2)
	defer cancel()
	for {
		open, err := Ask(ctx, a.Node.ReadStale, func(v *state.View) bool { return v.HasConnection(id) })
		if err != nil || !open {
			return err == nil
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return false
		}
	}
}

func (a *api) listConsumers(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.LinkInfo, Consumer]{
		key: "consumers", tiebreak: "address", page: (*state.View).LinksPage,
		narrow: byAddress((*state.View).LinksOf, "address"), show: showConsumer,
	}.write(a, w, r)
}

func showConsumer(l *state.LinkInfo) (shown Consumer, address string) {
	text := selectorText(l.Selector)
	if shared := selectorText(l.SubscriptionSelector); text == "" {
		text = shared
	} else if shared != "" {
		text = "(" + shared + ") AND (" + text + ")"
	}
	return Consumer{
		Address: l.Address, Link: l.Name, Connection: showID(l.Conn.Conn), User: l.Conn.Principal,
		Client: l.Conn.ContainerID, Selector: text != "", SelectorText: text, Credit: l.Credit, Held: l.Held,
		Unsettled: l.Unsettled, Resumes: l.Resumes, Name: l.Conn.Name,
	}, l.Address
}

// selectorText returns a selector as text, or "" if there is none.
func selectorText(s state.SelectorInfo) string {
	if s.Text != "" || len(s.Form) == 0 {
		return s.Text
	}
	text, _ := selector.Text(s.Form) // the state has validated it
	return text
}

// Owner is the JSON form of gateway.Owner. Session is the channel number.
type Owner struct {
	Connection string `json:"connection"`
	User       string `json:"user"`
	Client     string `json:"client"`
	Session    uint16 `json:"session"`
	// Node is the node that the client is connected to.
	Node uint64 `json:"node"`
}

// Session is the JSON form of gateway.SessionInfo.
type Session struct {
	Owner
	Links        int  `json:"links"`
	Transactions int  `json:"transactions"`
	Resumes      bool `json:"resumes"`
}

// Link is the JSON form of gateway.LinkInfo. Address is empty for the anonymous relay.
type Link struct {
	Owner
	Name      string `json:"name"`
	Role      string `json:"role"`
	Address   string `json:"address"`
	Credit    int    `json:"credit"`
	Unsettled int    `json:"unsettled"`
	Blocked   bool   `json:"blocked"`
}

// OpenTransaction is the JSON form of gateway.TxInfo, with times in seconds.
type OpenTransaction struct {
	Owner
	ID     string         `json:"id"`
	Reason string         `json:"reason"`
	Age    int            `json:"age_s"`
	Idle   int            `json:"idle_s"`
	Sends  map[string]int `json:"sends"`
	Holds  map[string]int `json:"holds"`
	// Empty reports that it has neither sent, received nor failed. JMS clients keep one for each transacted session.
	Empty bool `json:"empty"`
}

func showAll[S, T any](all []S, show func(*S) T) []T {
	shown := make([]T, len(all))
	for i := range all {
		shown[i] = show(&all[i])
	}
	return shown
}
