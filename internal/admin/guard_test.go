package admin

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
)

func newAdministeredBroker(t *testing.T, level uint32) *broker {
	b := newBroker(t, level, command.Grant{Pattern: "#", Perms: command.AllPerms},
		command.Grant{Pattern: command.ClusterAddress, Perms: command.PermManage | command.PermView})
	b.must(&command.QueueCreate{Name: "q"}, &command.QueueCreate{Name: "r"}, &command.QueueCreate{Name: "s"},
		&command.QueueCreate{Name: "t", Routing: command.Multicast})
	return b
}

func (b *broker) wantStatus(want int, method, path string, body any) {
	b.t.Helper()
	if status, answer := b.request(method, path, body); status != want {
		b.t.Errorf("%s %s: %d %s, want %d", method, path, status, answer, want)
	}
}

func TestRemovalSparesAMessageThatArrivesAtTheLastMoment(t *testing.T) {
	for _, request := range []string{
		"DELETE q", "POST q purge", "DELETE t", "POST t purge", "DELETE t subscriptions ID", "POST t subscriptions ID purge",
	} {
		b := newAdministeredBroker(t, command.Level)
		b.wantStatus(http.StatusCreated, http.MethodPost, adminapi.Path("queues", "t", "subscriptions"),
			adminapi.NewSubscription{Name: "all", User: "team"})
		words := strings.Fields(strings.Replace(request, "ID", showID(b.Machine.SubscriptionsOf("t", 0)[0].ID), 1))
		method, path := words[0], adminapi.Path(append([]string{"queues"}, words[1:]...)...)
		send := &command.Publish{Address: words[1], Message: message.AppendAMQPValue(nil, "m")}
		b.must(send)
		b.meanwhile = []command.Command{send}
		b.wantStatus(http.StatusPreconditionFailed, method, atMost(path, 1), nil)
		b.wantStatus(http.StatusBadRequest, method, path+"?max-removed=few", nil)
		if _, answer := b.request(method, atMost(path, 2), nil); !strings.Contains(answer, `"removed":2`) {
			t.Errorf("%s with room for both messages: %s", request, answer)
		}
	}
}

// markOf returns the mark of an address, or of the first subscription in a list.
func (b *broker) markOf(path string) string {
	b.t.Helper()
	_, answer := b.request(http.MethodGet, path, nil)
	found := regexp.MustCompile(`"mark":"(\w+)"`).FindStringSubmatch(answer)
	if found == nil {
		b.t.Fatalf("%s has no mark: %s", path, answer)
	}
	return found[1]
}

func TestRemovalSparesAnotherMessageOfTheSameNumber(t *testing.T) {
	plain := message.AppendAMQPValue(nil, "m")
	urgent := append(message.AppendHeader(nil, &message.Header{Priority: 9}), plain...)
	for _, request := range []string{
		"DELETE q", "POST q purge", "DELETE t", "POST t purge", "DELETE t subscriptions ID", "POST t subscriptions ID purge",
	} {
		name := strings.Fields(request)[1]
		send, purge := &command.Publish{Address: name, Message: plain}, &command.QueuePurge{Name: name}
		changes := map[string][]command.Command{
			"replaced":            {purge, send},
			"by another priority": {purge, &command.Publish{Address: name, Message: urgent}},
		}
		if name == "q" {
			changes["created again"] = []command.Command{&command.QueueDelete{Name: "q"}, &command.QueueCreate{Name: "q"}, send}
		}
		for how, change := range changes {
			t.Run(request+" "+how, func(t *testing.T) {
				b := newAdministeredBroker(t, command.Level)
				b.wantStatus(http.StatusCreated, http.MethodPost, adminapi.Path("queues", "t", "subscriptions"),
					adminapi.NewSubscription{Name: "all", User: "team"})
				words := strings.Fields(strings.Replace(request, "ID", showID(b.Machine.SubscriptionsOf("t", 0)[0].ID), 1))
				method, path := words[0], atMost(adminapi.Path(append([]string{"queues"}, words[1:]...)...), 1)+"&mark="
				source := adminapi.Path("queues", name)
				if strings.Contains(request, "ID") {
					source = adminapi.Path("subscriptions")
				}
				b.must(send)
				seen := b.markOf(source)
				for _, c := range change {
					b.must(c)
					b.pass(1)
				}
				b.wantStatus(http.StatusPreconditionFailed, method, path+seen, nil)
				b.wantStatus(http.StatusBadRequest, method, path+"none", nil)
				seen = b.markOf(source)
				b.Reload()
				if _, answer := b.request(method, path+seen, nil); !strings.Contains(answer, `"removed":1`) {
					t.Errorf("with the present mark: %s", answer)
				}
			})
		}
	}
}

func TestMarkStopsNoRemovalThatLosesNothing(t *testing.T) {
	b, path := newAdministeredBroker(t, command.Level), adminapi.Path("queues", "q")
	seen := b.markOf(path)
	b.must(&command.Publish{Address: "q", Message: message.AppendAMQPValue(nil, "m")})
	b.wantStatus(http.StatusPreconditionFailed, http.MethodDelete, path+"?mark="+seen, nil)
	b.wantStatus(http.StatusOK, http.MethodPost, path+"/purge", nil)
	b.wantStatus(http.StatusOK, http.MethodDelete, path+"?mark="+seen, nil)
}

func TestConditionalPutLosesToAChangeThroughAnotherNode(t *testing.T) {
	limit := func(n uint64) []command.PolicyValue {
		return []command.PolicyValue{{Setting: command.MaxMessages, Number: n}}
	}
	route := func(to string) command.Route { return command.Route{Name: "x", From: "q", To: to} }
	schedule := func(to string) command.Schedule { return command.Schedule{Name: "x", To: to, Cron: "@daily"} }
	for list, c := range map[string]struct {
		first, second command.Command
		body          any
	}{
		"policies": {
			&command.PolicyPut{Pattern: "x", Values: limit(1)}, &command.PolicyPut{Pattern: "x", Values: limit(2)},
			adminapi.Settings{"max-messages": 3},
		},
		"routes": {
			&command.RoutePut{Route: route("r")}, &command.RoutePut{Route: route("s")},
			adminapi.RouteSpec{From: "q", To: "t"},
		},
		"schedules": {
			&command.SchedulePut{Schedule: schedule("r")}, &command.SchedulePut{Schedule: schedule("s")},
			adminapi.ScheduleSpec{To: "q", Cron: "@daily"},
		},
	} {
		b, path := newAdministeredBroker(t, command.Level), adminapi.Path(list, "x")
		b.header, b.meanwhile = http.Header{"If-None-Match": {"*"}}, []command.Command{c.first}
		b.wantStatus(http.StatusPreconditionFailed, http.MethodPut, path, c.body)
		b.header, b.meanwhile = http.Header{"If-Match": {"*"}}, []command.Command{c.second}
		b.wantStatus(http.StatusPreconditionFailed, http.MethodPut, path, c.body)
		b.wantStatus(http.StatusOK, http.MethodPut, path, c.body)
	}
}

func TestRunLosesToAChangeOfItsSchedule(t *testing.T) {
	b, path := newAdministeredBroker(t, command.Level), adminapi.Path("schedules", "x", "run")
	sendingTo := func(to string) command.Command {
		return &command.SchedulePut{Schedule: command.Schedule{Name: "x", To: to, Cron: "@daily", Body: to}}
	}
	b.must(sendingTo("q"))
	b.meanwhile = []command.Command{sendingTo("r")}
	b.wantStatus(http.StatusPreconditionFailed, http.MethodPost, path, nil)
	b.wantStatus(http.StatusOK, http.MethodPost, path, nil)
}

func TestConditionsProposeNothingThatTheLastReleaseCannotRead(t *testing.T) {
	b := newAdministeredBroker(t, command.Level10)
	b.wantStatus(http.StatusOK, http.MethodDelete, atMost(adminapi.Path("queues", "s"), 0), nil)
	b.header = http.Header{"If-None-Match": {"*"}}
	b.wantStatus(http.StatusCreated, http.MethodPut, adminapi.Path("policies", "x"), adminapi.Settings{"max-messages": 3})
	b.wantStatus(http.StatusPreconditionFailed, http.MethodPut, adminapi.Path("policies", "x"),
		adminapi.Settings{"max-messages": 3})
	b.wantStatus(http.StatusCreated, http.MethodPut, adminapi.Path("routes", "x"), adminapi.RouteSpec{From: "q", To: "r"})
}

func TestStraySpacesAreRefusedUnlessTheyAreStored(t *testing.T) {
	b := newAdministeredBroker(t, command.Level)
	b.must(&command.QueueCreate{Name: "old "}, &command.PolicyPut{Pattern: "old "}, &command.AccessPut{
		Subject: command.Subject{Name: "shop", Role: true},
		Access:  command.Access{Grants: []command.Grant{{Pattern: "old ", Perms: command.PermSend}}},
	}, &command.AccessPut{Subject: command.Subject{Name: "old ", Role: true}},
		&command.SubscriptionCreate{Topic: "t", Name: "old ", User: "team", Shared: true})
	b.must(&command.QueueCreate{Name: "a client's "})
	b.wantStatus(http.StatusCreated, http.MethodPut, adminapi.Path("policies", "a client's "),
		adminapi.Settings{"max-messages": 3})
	b.wantStatus(http.StatusBadRequest, http.MethodPut, adminapi.Path("users", "new "), object{"password": nil})
	for name, status := range map[string]int{"old ": http.StatusOK, " new": http.StatusBadRequest} {
		b.wantStatus(status, http.MethodPut, adminapi.Path("queues", name), nil)
		b.wantStatus(status, http.MethodPut, adminapi.Path("policies", name), adminapi.Settings{"max-messages": 3})
		b.wantStatus(status, http.MethodPut, adminapi.Path("roles", "shop"),
			object{"grants": object{name: []string{"view"}}})
		b.wantStatus(status, http.MethodPut, adminapi.Path("roles", name), object{})
		b.wantStatus(status, http.MethodPost, adminapi.Path("queues", "t", "subscriptions"),
			adminapi.NewSubscription{Name: name})
	}
}

// atMost adds the limit on removed messages to a path that has no query.
func atMost(path string, messages int) string {
	return fmt.Sprint(path, "?", adminapi.MaxRemoved, "=", messages)
}
