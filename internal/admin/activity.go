package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/admin/events"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/refused"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// Sessions, links and open transactions are not replicated: only the node that a client is connected to knows them. So
// a list for the whole cluster asks every member.

// activityTimeout limits the wait for one member, so that the request can still be answered if a member is
// silent.
const activityTimeout = 3 * time.Second

// connectionsList is the name under which one node asks another for its sockets.
const connectionsList = "connections"

// activity is one node's lists. Only the one that was asked for is filled in.
type activity struct {
	Sessions     []adminapi.Session         `json:"sessions,omitempty"`
	Links        []adminapi.Link            `json:"links,omitempty"`
	Transactions []adminapi.OpenTransaction `json:"transactions,omitempty"`
	Events       []adminapi.NodeEvent       `json:"events,omitempty"`
	// Connections has the sockets by the ID of their connection.
	Connections map[string]peerSocket `json:"connections,omitempty"`
	Resources   []adminapi.Resources  `json:"resources,omitempty"`
	Refusals    []refused.Series      `json:"refusals,omitempty"`
	Blocked     []refused.Blocked     `json:"blocked,omitempty"`
}

// peerSocket is a Socket as one node describes it to another.
type peerSocket struct {
	adminapi.Socket
	Password auth.PasswordID `json:"password,omitempty"`
}

// EventsList is the name under which one node asks another for its events.
const EventsList = "events"

func showEvents(node uint64, all []events.Event) activity {
	return activity{
		Events: showAll(all, func(e *events.Event) adminapi.NodeEvent { return adminapi.NodeEvent{Node: node, Event: *e} }),
	}
}

// EncodeEvents returns a node's response to another node's [Config.PeerActivity] for [EventsList].
func EncodeEvents(node uint64, all []events.Event) []byte { return encode(showEvents(node, all)) }

// showActivity converts the list with the given key: connections, sessions, links or transactions.
func showActivity(node uint64, all gateway.Activity, key string) (x activity) {
	owner := func(o gateway.Owner) adminapi.Owner {
		return adminapi.Owner{
			Connection: showID(o.Conn), User: o.Principal, Client: o.ContainerID, Session: o.Channel, Node: node,
		}
	}
	switch key {
	case connectionsList:
		x.Connections = map[string]peerSocket{}
		for _, c := range all.Connections {
			x.Connections[showID(c.Conn)] = peerSocket{adminapi.Socket{
				Address: c.Address, Since: apivalue.Time(c.Since.UnixMilli()), BytesIn: c.BytesIn, BytesOut: c.BytesOut,
				TLS: c.TLS, Certificate: c.Certificate, Login: c.Login, Name: c.Name,
			}, auth.PasswordID(c.Password)}
		}
	case "sessions":
		x.Sessions = showAll(all.Sessions, func(s *gateway.SessionInfo) adminapi.Session {
			return adminapi.Session{Owner: owner(s.Owner), Links: s.Links, Transactions: s.Transactions, Resumes: s.Resumes}
		})
	case "links":
		x.Links = showAll(all.Links, func(l *gateway.LinkInfo) adminapi.Link {
			return adminapi.Link{
				Owner: owner(l.Owner), Name: l.Name, Role: l.Role, Address: l.Address, Credit: l.Credit,
				Unsettled: l.Unsettled, Blocked: l.Blocked,
			}
		})
	case "transactions":
		x.Transactions = showAll(all.Transactions, func(t *gateway.TxInfo) adminapi.OpenTransaction {
			open := adminapi.OpenTransaction{
				Owner: owner(t.Owner), Reason: t.Reason, Age: int(t.Age.Seconds()), Idle: int(t.Idle.Seconds()),
				Sends: t.Sends, Holds: t.Holds,
			}
			if !t.ID.IsZero() {
				open.ID = t.ID.String()
			}
			return open
		})
	}
	return x
}

// EncodeActivity returns a node's response to another node's [Config.PeerActivity].
func EncodeActivity(node uint64, all gateway.Activity, key string) []byte {
	return encode(showActivity(node, all, key))
}

// write responds with a page of one list. more has additional keys for the response, and may be nil.
func (x *activity) write(w http.ResponseWriter, r *http.Request, key string, more object) error {
	switch key {
	case "sessions":
		return writePageWith(w, r, key, "", x.Sessions, more)
	case "links":
		return writePageWith(w, r, key, "address", x.Links, more)
	case EventsList:
		slices.SortFunc(x.Events, func(a, b adminapi.NodeEvent) int {
			return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Number, a.Number))
		})
		return writePageWith(w, r, key, "", x.Events, more)
	default:
		for i, t := range x.Transactions { // here, because the part of a node of v0.10.0 lacks the field
			x.Transactions[i].Empty = len(t.Sends)+len(t.Holds) == 0 && t.Reason == ""
		}
		return writePageWith(w, r, key, "", x.Transactions, more)
	}
}

// activityOf gets one list from a member, which may be this node.
func (a *api) activityOf(ctx context.Context, node uint64, key string) (x activity, err error) {
	if node == a.Node.Status().Node {
		switch key {
		case EventsList:
			return showEvents(node, a.Process.Events()), nil
		case adminapi.ResourcesList:
			return activity{Resources: []adminapi.Resources{a.Resources()}}, nil
		case InspectionList:
			return activity{Resources: []adminapi.Resources{a.Inspect(ctx)}}, nil
		}
		all, err := a.Activity(ctx)
		return showActivity(node, all, key), err
	}
	text, err := a.PeerActivity(ctx, node, key)
	if err == nil {
		err = json.Unmarshal(text, &x)
	}
	if err == nil && (key == adminapi.ResourcesList || key == InspectionList) && len(x.Resources) == 0 {
		err = errors.New("it runs an older version, which does not report its memory and disk to other nodes")
	}
	return x, err
}

// listActivity answers with this node's part of the list that the path ends in.
func (a *api) listActivity(w http.ResponseWriter, r *http.Request) error {
	key := path.Base(r.Pattern)
	x, err := a.activityOf(r.Context(), a.Node.Status().Node, key)
	if err != nil {
		return unavailable(fmt.Errorf("could not list all connections: %w; retry", err))
	}
	return x.write(w, r, key, nil)
}

// askMembers gets one list from each member that wanted selects, and names those that could not be asked. It needs no
// quorum, because it is most wanted when nodes are down.
func (a *api) askMembers(
	ctx context.Context, key string, wanted func(*state.MemberInfo) bool,
) (answers []activity, missing []adminapi.Unreachable, err error) {
	members, err := Ask(ctx, a.Node.ReadStale, (*state.View).Members)
	if err != nil {
		return nil, nil, fmt.Errorf("%w; retry, here or on another node", err)
	}
	members = slices.DeleteFunc(members, func(m state.MemberInfo) bool { return !wanted(&m) })
	ctx, cancel := context.WithTimeout(ctx, activityTimeout)
	defer cancel()
	parts, errs := make([]activity, len(members)), make([]error, len(members))
	var requests sync.WaitGroup
	for i, m := range members {
		requests.Go(func() {
			if parts[i], errs[i] = a.activityOf(ctx, uint64(m.ID), key); errs[i] != nil && ctx.Err() != nil {
				errs[i] = errors.New("no answer within " + activityTimeout.String())
			}
		})
	}
	requests.Wait()
	missing = []adminapi.Unreachable{}
	for i, x := range parts {
		if errs[i] != nil {
			missing = append(missing, adminapi.Unreachable{
				Node: uint64(members[i].ID), Name: members[i].Name, Error: errs[i].Error(),
			})
			continue
		}
		for j := range x.Events {
			x.Events[j].NodeName = members[i].Name
		}
		answers = append(answers, x)
	}
	return answers, missing, nil
}

// listClusterActivity answers with the parts of all members that can be asked, and names the others.
func (a *api) listClusterActivity(w http.ResponseWriter, r *http.Request) error {
	key := path.Base(r.Pattern)
	parts, missing, err := a.askMembers(r.Context(), key, func(m *state.MemberInfo) bool {
		return !m.StandsBy() || (key == EventsList && m.Up) // a standby has no clients
	})
	if err != nil {
		return unavailable(err)
	}
	var all activity
	for _, x := range parts {
		all.Sessions, all.Links = append(all.Sessions, x.Sessions...), append(all.Links, x.Links...)
		all.Transactions, all.Events = append(all.Transactions, x.Transactions...), append(all.Events, x.Events...)
	}
	slices.SortStableFunc(all.Transactions, func(x, y adminapi.OpenTransaction) int { return cmp.Compare(y.Age, x.Age) })
	return all.write(w, r, key, object{"unreachable": missing})
}
