package admin

import (
	"context"
	"maps"
	"net/http"
	"sort"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// temporaryConsumers counts each connection's consumers of temporary addresses. The list of consumers is sorted by
// address, so it reads only that part.
func temporaryConsumers(v *state.View, now int64) map[command.ConnID]int {
	_, total := v.LinksPage(state.Page{}, now)
	firstFrom := func(address string) int {
		return sort.Search(total, func(i int) bool {
			one, _ := v.LinksPage(state.Page{Offset: i, Limit: 1}, now)
			return one[0].Address >= address
		})
	}
	counts := map[command.ConnID]int{}
	for _, prefix := range []string{command.TemporaryQueuePrefix, command.TemporaryTopicPrefix} {
		first, end := firstFrom(prefix), firstFrom(prefix+"\xff") // no UTF-8 name has that byte
		links, _ := v.LinksPage(state.Page{Offset: first, Limit: end - first}, now)
		for i := range links {
			counts[links[i].Conn.Conn]++
		}
	}
	return counts
}

func (a *api) listConnections(w http.ResponseWriter, r *http.Request) error {
	current := map[string]auth.PasswordID{} // by user
	names := map[command.NodeID]string{}
	var temporary map[command.ConnID]int
	found, err := read(a, r, func(v *state.View) []state.ConnInfo {
		for _, m := range v.Members() {
			names[m.ID] = m.Name
		}
		temporary = temporaryConsumers(v, a.now().UnixMilli())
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
	return writePage(w, r, "connections", "", showAll(found, func(c *state.ConnInfo) adminapi.Connection {
		id := showID(c.Conn)
		used := sockets[id].Password
		return adminapi.Connection{
			ID: id, Node: uint64(c.Node), User: c.Principal, Client: c.ContainerID, Consumers: c.Links,
			TemporaryConsumers: temporary[c.Conn], NodeName: names[c.Node], Protocol: c.Protocol.String(),
			Socket:      sockets[id].Socket,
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
	return writeJSON(w, http.StatusOK, adminapi.Done{Name: r.PathValue("id"), Existed: true})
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
	return stateList[state.LinkInfo, adminapi.Consumer]{
		key: "consumers", tiebreak: "address", page: (*state.View).LinksPage,
		narrow: byAddress((*state.View).LinksOf, "address"), show: showConsumer,
	}.write(a, w, r)
}

func showConsumer(l *state.LinkInfo) (shown adminapi.Consumer, address string) {
	text := selectorText(l.Selector)
	if shared := selectorText(l.SubscriptionSelector); text == "" {
		text = shared
	} else if shared != "" {
		text = "(" + shared + ") AND (" + text + ")"
	}
	return adminapi.Consumer{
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

func showAll[S, T any](all []S, show func(*S) T) []T {
	shown := make([]T, len(all))
	for i := range all {
		shown[i] = show(&all[i])
	}
	return shown
}
