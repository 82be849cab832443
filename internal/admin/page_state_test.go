package admin

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The condition depth<9 holds for every address here, and makes the list look at each of them.
func TestPageOfQueuesEqualsThatOfTheWholeList(t *testing.T) {
	b := newBroker(t, command.Level, command.BuiltinRoles[command.RoleMonitor].Grants...)
	for _, name := range []string{"e", "b", "DLQ.b", "gone", "a", "ä"} {
		b.must(&command.QueueCreate{Name: name})
	}
	for _, name := range []string{"d", "c"} {
		b.must(&command.QueueCreate{Name: name, Routing: command.Multicast})
	}
	b.must(&command.QueueDelete{Name: "gone"})
	opened := b.must(&command.ConnOpen{Local: 2, Principal: "team", ContainerID: "app"})
	replies := &command.TemporaryCreate{Address: command.TemporaryAddress(command.Anycast, "replies")}
	replies.Conn = opened[0].Detail.(*command.ConnOpened).Conn
	b.must(replies)
	for _, query := range []string{
		"where=temporary=false", "where=temporary=false&offset=6", "where=temporary=false&where=kind=queue&limit=2",
		"", "limit=3", "limit=3&offset=3", "limit=4&offset=3", "offset=7", "offset=9223372036854775807", "limit=0",
		"sort=name&limit=2", "sort=-name&limit=2", "where=kind=queue&limit=2&offset=1", "where=kind=topic",
		"where=kind=queue&where=kind=topic", "where=", "search=b", "fields=name,kind&limit=2", "fields=none",
	} {
		status, got := b.request(http.MethodGet, "/api/v1/queues?"+query, nil)
		wantStatus, want := b.request(http.MethodGet, "/api/v1/queues?where=depth<9&"+query, nil)
		if status != wantStatus || got != want {
			t.Errorf("%s: got %d %s, want %d %s", query, status, got, wantStatus, want)
		}
	}
}

func TestPageOfQueuesHasOnlyWhatTheCallerMayView(t *testing.T) {
	for pattern, want := range map[string]string{
		"b.#": `{"queues":[{"name":"b"}],"total":1}`,
		"#":   `{"queues":[{"name":"a"},{"name":"b"}],"total":2}`,
	} {
		b := newBroker(t, command.Level, command.Grant{Pattern: pattern, Perms: command.PermView})
		b.must(&command.QueueCreate{Name: "a"}, &command.QueueCreate{Name: "b"})
		b.must(&command.Publish{Address: command.EventsPrefix + "node", Message: []byte("m")})
		if _, got := b.request(http.MethodGet, "/api/v1/queues?fields=name", nil); strings.TrimSpace(got) != want {
			t.Errorf("with view on %s: %s", pattern, got)
		}
	}
}

func TestQueuesWithANamePrefixEqualThoseOfTheWholeList(t *testing.T) {
	b := newBroker(t, command.Level, command.BuiltinRoles[command.RoleMonitor].Grants...)
	for _, name := range []string{"a", "ab", "ab.c", "abc", "ac", "Ab", "b", "xac", "äb"} {
		b.must(&command.QueueCreate{Name: name})
	}
	for _, expression := range []string{
		"^ab", `^ab\.`, "^ab$", "^ab?", "^ab*c", "^ab|ac", "^ab|^b", "(?i)^ab", "^", "^ä", "^[ab]", "ab", "^zz",
	} {
		path := "/api/v1/queues?fields=name&where=name~"
		_, got := b.request(http.MethodGet, path+url.QueryEscape(expression), nil)
		_, want := b.request(http.MethodGet, path+url.QueryEscape("("+expression+")"), nil)
		if got != want || !strings.Contains(got, "total") {
			t.Errorf("%s: got %s, want %s", expression, got, want)
		}
	}
}

func TestPageOfEachListEqualsThatOfTheWholeList(t *testing.T) {
	b := newBroker(t, command.Level, command.BuiltinRoles[command.RoleMonitor].Grants...)
	b.must(&command.QueueCreate{Name: "to"})
	for _, name := range []string{"d", "b", "a", "c"} {
		b.must(
			&command.QueueCreate{Name: name, Routing: command.Multicast},
			&command.UserPut{Rule: command.UserNew, Name: name},
			&command.SubscriptionCreate{Topic: name, User: name, Name: name, Shared: true},
			&command.PolicyPut{Pattern: name + ".#"},
			&command.AccessPut{Subject: command.Subject{Role: true, Name: name}, Revision: command.AnyRevision},
			&command.RoutePut{Route: command.Route{Name: name, From: name, To: "to"}},
			&command.BridgePut{Bridge: command.Bridge{
				Name: name, From: command.BridgeEnd{Hosts: []string{"remote.invalid:5672"}, Address: name},
				To: command.BridgeEnd{Address: "to"},
			}},
		)
	}
	for list, everything := range map[string]string{
		"subscriptions": "name~", "policies": "pattern~", "roles": "name~", "routes": "name~", "bridges": "name~",
		"users": "name~",
	} {
		for _, query := range []string{"", "limit=2", "limit=2&offset=2", "limit=2&offset=3", "offset=4", "offset=99"} {
			path := "/api/v1/" + list + "?" + query
			status, got := b.request(http.MethodGet, path, nil)
			if _, want := b.request(http.MethodGet, path+"&where="+everything, nil); status != http.StatusOK || got != want {
				t.Errorf("%s: got %d %s, want %s", path, status, got, want)
			}
		}
	}
}
