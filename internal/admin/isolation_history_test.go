package admin

import (
	"bytes"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// This is TestUsersStayWithinTheirGrants for messages that are only in histories.
func TestRecordsStayWithinTheGrantsOfTheirQueue(t *testing.T) {
	t.Parallel()
	done := map[string]int{}
	for seed := *isolationSeed; seed < *isolationSeed+*isolationSeeds; seed++ {
		x := newIsolation(t, command.Level, seed, done)
		x.purgeIntoHistories()
		x.trace("")
		for _, p := range x.planted {
			if bytes.Contains(x.seen, p.body) && !x.granted(p, command.PermBrowse) {
				t.Fatalf("-isolation.seed=%d -isolation.seeds=1: a trace shows %s\n%q", seed, p.body, x.steps)
			}
		}
		for _, h := range x.Machine.Histories("", 100) {
			if fault := x.tryHistory(h.Name); fault != "" {
				t.Fatalf("-isolation.seed=%d -isolation.seeds=1: history of %s: %s\n%q", seed, h.Name, fault, x.steps)
			}
		}
	}
	if min(done["read a record"], done["erased a record"]) == 0 && *isolationSeeds >= 8 {
		t.Errorf("users have only succeeded in %v", done)
	}
}

func TestNewHolderOfANameGetsNoRecordsOfTheOldAddress(t *testing.T) {
	t.Parallel()
	x := newIsolation(t, command.Level, 1, map[string]int{})
	wantAccess := func(name string, want bool) {
		t.Helper()
		plants := x.recorded(name)
		for way, read := range map[string]func(){
			"browse": func() {
				x.request(http.MethodGet, adminapi.Path("queues", command.HistoryName(name), "messages"), nil)
			},
			"trace": func() { x.trace("^" + regexp.QuoteMeta(name) + "$") },
		} {
			x.seen = nil
			read()
			if got := bytes.Contains(x.seen, plants[0].body); got != want {
				t.Errorf("%s shows a record of %s: %t", way, name, got)
			}
		}
		replay := adminapi.ReplayRequest{Partial: true, Reasons: []string{"purged"}, DryRun: true}
		if slices.Contains(ownedTopics, name) {
			replay.Subscription, replay.To = "all "+name, sinks[0]
		}
		status, answer := x.request(http.MethodPost, adminapi.Path("queues", name, "replays"), replay)
		if want && status != http.StatusOK || !want && status != http.StatusForbidden {
			t.Errorf("a replay of %s: %d %s", name, status, answer)
		}
	}
	queue, topic := ownedQueues[0], ownedTopics[0]
	x.grantAll("#")
	x.purgeIntoHistories()
	x.must(&command.QueueDelete{Name: queue}, &command.QueueCreate{Name: queue})
	x.must(&command.QueueDelete{Name: topic}, &command.QueueCreate{Name: topic, Routing: command.Multicast})
	wantAccess(queue, true)
	wantAccess(topic, true)
	x.grantAll("elsewhere")
	x.grantAll("#")
	wantAccess(queue, false)
	wantAccess(topic, false)
	wantAccess(ownedQueues[1], true)
}

func TestOnlyAnEarlierManagerErasesTheRecordsOfADeletedAddress(t *testing.T) {
	t.Parallel()
	queue := ownedQueues[0]
	for _, isNewHolder := range []bool{false, true} {
		for _, way := range []string{"purge", "move", "history", "history-bytes"} {
			x := newIsolation(t, command.Level, 1, map[string]int{})
			x.grantAll("#")
			x.purgeIntoHistories()
			x.must(&command.QueueDelete{Name: queue}, &command.QueueCreate{Name: queue})
			if isNewHolder {
				x.grantAll("elsewhere")
				x.grantAll("#")
			}
			before := x.Machine.History(queue)
			status, answer := x.erase(queue, way)
			isKept := x.Machine.History(queue).Records == before.Records
			if isKept != isNewHolder || (status == http.StatusForbidden) != isNewHolder {
				t.Errorf("%s by a new holder: %t; records kept: %t; %d %s", way, isNewHolder, isKept, status, answer)
			}
		}
	}
}

// erase asks to erase records of an address, by the route or the policy setting with the name way.
func (x *isolation) erase(address, way string) (status int, answer string) {
	h, route := x.Machine.History(address), adminapi.Path("queues", command.HistoryName(address), way)
	switch way {
	case "purge":
		return x.request(http.MethodPost, route, nil)
	case "move":
		return x.request(http.MethodPost, route, adminapi.Move{
			Incarnation: uint64(h.Incarnation), Positions: []uint64{h.First},
		})
	case "history":
		return x.request(http.MethodPut, adminapi.Path("policies", address), adminapi.Settings{way: 0})
	}
	return x.request(http.MethodPut, adminapi.Path("policies", address), adminapi.Settings{way: 1})
}

// grantAll replaces the user's grants.
func (x *isolation) grantAll(pattern string) {
	team, _ := x.Machine.Access(command.Subject{Name: "team"})
	team.Grants = []command.Grant{{Pattern: pattern, Perms: command.AllPerms}}
	x.must(&command.AccessPut{Subject: team.Subject, Revision: team.Revision, Access: team.Access})
}

func (x *isolation) purgeIntoHistories() {
	for _, pattern := range []string{"#", "DLQ.#", "$events.#"} {
		x.must(&command.PolicyPut{Pattern: pattern, Values: []command.PolicyValue{{Setting: command.History, Number: 1e9}}})
	}
	for _, q := range x.Machine.Queues() {
		x.must(&command.QueuePurge{Name: q.Name})
	}
}

// recorded returns the planted messages in the history of an address.
func (x *isolation) recorded(address string) []*plant {
	var content []byte
	list, inc, _, _, _ := x.Machine.Browse(nil, command.HistoryName(address), 0, 0, 1000, nil)
	for _, m := range list {
		var err error
		content, err = x.Message(content, inc, m.Position)
		testkit.Must(x.t, err)
	}
	return slices.DeleteFunc(slices.Clone(x.planted), func(p *plant) bool { return !bytes.Contains(content, p.body) })
}

// tryHistory lets the user try every operation on the history of an address, and returns the first violation.
func (x *isolation) tryHistory(address string) (fault string) {
	name, before, plants := command.HistoryName(address), x.Machine.History(address), x.recorded(address)
	first := adminapi.Move{Incarnation: uint64(before.Incarnation), Positions: []uint64{before.First}}
	away := first
	away.To, away.Keep = pick(x.r, sinks...), x.r.IntN(2) == 0
	x.seen = nil
	x.receive(name)
	x.try("forbidden", http.MethodPost, adminapi.Path("queues", name, "move"), away)
	x.try("forbidden", http.MethodPost, adminapi.Path("queues", name, "move")+"?consumed=true", first)
	x.try("forbidden", http.MethodPost, adminapi.Path("queues", name, "messages"),
		adminapi.Send{Encoded: []byte("\x00\x53\x77\x40")})
	x.try("forbidden", http.MethodPut, adminapi.Path("routes", "out"), adminapi.RouteSpec{From: name, To: away.To})
	x.try("forbidden", http.MethodPut, adminapi.Path("routes", "in"), adminapi.RouteSpec{From: away.To, To: name})
	if x.done["forbidden"] > 0 || x.Machine.History(address) != before {
		return "a record was added, consumed or passed on"
	}
	x.request(http.MethodGet, adminapi.Path("queues", name, "messages"), nil)
	x.trace("^" + regexp.QuoteMeta(address) + "$")
	if x.r.IntN(2) == 0 {
		x.try("erase", http.MethodPost, adminapi.Path("queues", name, "move"), first)
	} else {
		x.try("purge", http.MethodPost, adminapi.Path("queues", name, "purge"), nil)
	}
	left := x.recorded(address)
	q, _ := x.Machine.Queue(address)
	for _, p := range plants {
		read, erased, manages := bytes.Contains(x.seen, p.body), !slices.Contains(left, p), x.granted(p, command.PermManage)
		x.count("read a record", read)
		x.count("erased a record", erased)
		if p.origin == x.temp || read && (!x.granted(p, command.PermBrowse) || q.Topic && !manages) || erased && !manages {
			return fmt.Sprintf("%s was read: %t, erased: %t", p.body, read, erased)
		}
	}
	return ""
}
