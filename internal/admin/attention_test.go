package admin

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/refused"
)

// stallMonitor has only a stall time, refusals and blocked rows.
type stallMonitor struct {
	Monitor
	refusals []refused.Series
	blocked  []refused.Blocked
}

func (m stallMonitor) Blocked() []refused.Blocked { return m.blocked }
func (m stallMonitor) Refusals() []refused.Series { return m.refusals }
func (stallMonitor) Connected() []uint64          { return nil }

func (stallMonitor) StallTime() time.Duration { return time.Minute }

func TestAttentionNamesOnlyWhatTheCallerMayView(t *testing.T) {
	b := newBroker(t, command.Level, command.Grant{Pattern: "team.#", Perms: command.PermView})
	b.api = Handler(Config{Node: brokerNode{broker: b}, Monitor: stallMonitor{}})
	b.must(&command.PolicyPut{Pattern: "#", Values: []command.PolicyValue{{Setting: command.MaxMessages, Number: 1}}})
	b.must(&command.QueueCreate{Name: "team.in"}, &command.QueueCreate{Name: "secret"})
	b.must(&command.RoutePut{Route: command.Route{Name: "tap", From: "team.in", To: "secret", Copy: true}})
	b.must(&command.Publish{Address: "team.in", Message: message.AppendAMQPValue(nil, "m")})
	if full := b.Machine.FullAddresses(b.Now); len(full) != 2 {
		t.Fatalf("%q are full, want both queues", full)
	}
	for _, path := range []string{"/api/v1/attention", "/api/v1/queues/team.in/problems"} {
		status, answer := b.request(http.MethodGet, path, nil)
		if status != http.StatusOK || !strings.Contains(answer, "team.in") || strings.Contains(answer, "secret") {
			t.Errorf("%s answers %d: %s", path, status, answer)
		}
	}
}

func TestAttentionTellsOfALostIDOnlyWhoMayViewItsAddress(t *testing.T) {
	for queue, visible := range map[string]bool{"team.in": true, "secret": false} {
		b := newBroker(t, command.Level, command.Grant{Pattern: "team.#", Perms: command.PermView})
		b.api = Handler(Config{Node: brokerNode{broker: b}, Monitor: stallMonitor{}})
		b.Now = time.Now().Add(time.Hour).UnixMilli() // the API reads the real clock, and forgets an old loss
		withID := message.AppendApplicationProperties(nil, message.Map{{Key: "_AMQ_DUPL_ID", Value: "1"}})
		b.must(&command.QueueCreate{Name: queue}, &command.Publish{Address: queue, Message: withID})
		b.Report(command.CapacityOK, 1000)
		b.Tick()
		_, answer := b.request(http.MethodGet, "/api/v1/attention", nil)
		if strings.Contains(answer, `"reason":"forgetting"`) != visible {
			t.Errorf("after a loss in %s, the answer is %s", queue, answer)
		}
	}
}

func TestAttentionHidesAQuotaFromWhoMayNotViewTheCluster(t *testing.T) {
	b := newBroker(t, command.Level, command.Grant{Pattern: "team.#", Perms: command.PermView})
	b.api = Handler(Config{Node: brokerNode{broker: b}, Monitor: stallMonitor{}})
	b.Now = time.Now().Add(time.Hour).UnixMilli() // the API reads the real clock, and forgets an old refusal
	b.must(&command.QueueCreate{Name: "team.in"}, &command.UserPut{Rule: command.UserNew, Name: "neighbour"})
	b.must(&command.AccessPut{
		Subject: command.Subject{Name: "neighbour"}, Revision: command.AnyRevision,
		Access: command.Access{
			Roles: []string{command.RoleAdmin}, Limits: command.Limits{Quotas: command.Quotas{StoredBytes: 1500}},
		},
	})
	opened := b.Apply(&command.ConnOpen{Local: 77, Principal: "neighbour", ContainerID: "c"})
	for range 2 {
		b.Apply(&command.Send{
			Conn: opened[0].Detail.(*command.ConnOpened).Conn, Link: 99, Request: 1, Address: "team.in",
			Message: message.AppendAMQPValue(nil, strings.Repeat("x", 1000)),
		})
	}
	_, answer := b.request(http.MethodGet, "/api/v1/attention", nil)
	if !strings.Contains(answer, "quota") || strings.Contains(answer, "neighbour") {
		t.Errorf("the list is %s", answer)
	}
}

// calmNode has no alarms.
type calmNode struct{ brokerNode }

func (calmNode) Status() adminapi.Status { return adminapi.Status{} }

func TestRefusalsAndBlockedRowsShowOnlyWhatTheCallerMayView(t *testing.T) {
	var tracker refused.Tracker
	now := time.Now()
	for range 3 {
		now = now.Add(time.Minute)
		for _, address := range []string{"team.in", "secret", ""} {
			tracker.Note(refused.Refusal{
				Reason: refused.Permission, User: "shop", Host: "192.0.2.7", Address: address, Error: "too bad",
			}, now)
		}
	}
	var rows []refused.Blocked
	for _, address := range []string{"team.in", "secret", ""} {
		rows = append(rows, refused.Blocked{User: "shop", Host: "192.0.2.7", Address: address, Error: "too bad"})
	}
	showsOnlyWhatTheCallerMayView(t, stallMonitor{refusals: tracker.Recent(now)})
	showsOnlyWhatTheCallerMayView(t, stallMonitor{blocked: rows})
}

func showsOnlyWhatTheCallerMayView(t *testing.T, monitor stallMonitor) {
	for _, second := range []string{"other", command.ClusterAddress} {
		b := newBroker(t, command.Level,
			command.Grant{Pattern: second, Perms: command.PermView}, command.Grant{Pattern: "team.#", Perms: command.PermView})
		b.api = Handler(Config{Node: calmNode{brokerNode{broker: b}}, Monitor: monitor})
		details := second == command.ClusterAddress
		shown := map[string]bool{"team.in": true, "secret": false, "shop": details, "192.0.2.7": details, "too bad": details}
		for _, path := range []string{"/api/v1/attention", "/api/v1/queues/team.in/problems"} {
			_, answer := b.request(http.MethodGet, path, nil)
			for word, want := range shown {
				if strings.Contains(answer, word) != want {
					t.Errorf("with view on %s, %s is wrong about %q: %s", second, path, word, answer)
				}
			}
		}
	}
}
