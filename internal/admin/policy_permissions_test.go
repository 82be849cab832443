package admin

import (
	"net/http"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestPolicyChangesStayWithinTheAuthorsRights(t *testing.T) {
	all := func(pattern string) command.Grant { return command.Grant{Pattern: pattern, Perms: command.AllPerms} }
	manager := command.Grant{Pattern: "sales.#", Perms: command.PermManage}
	const ok, finalize, exposes = "", "cluster finalize", "which this user can read"
	for _, tc := range []struct {
		name           string
		grants         []command.Grant
		stored         map[string]string
		pattern, set   string // an empty set deletes the policy
		level2, level3 string // part of the refusal
	}{
		{"* also matches the word #", []command.Grant{all("sales.*")}, nil, "sales.*", "max-ttl=1", finalize, ok},
		{"the grant covers that too", []command.Grant{all("sales.#")}, nil, "sales.*", "max-ttl=1", ok, ok},
		{"no wildcard", []command.Grant{all("sales.*")}, nil, "sales.eu", "max-ttl=1 expiry-address=sales.x", ok, ok},
		{"harmless settings", []command.Grant{all("sales.*")}, nil, "sales.*", "duplicate-ids=5", ok, ok},
		{"removing it", []command.Grant{all("sales.*")}, map[string]string{"sales.*": "max-ttl=1"}, "sales.*", "", ok, ok},
		{"# also matches events", []command.Grant{all("#")}, nil, "#", "max-failures=3", finalize, ok},
		{"and their dead letters", []command.Grant{all("DLQ.#")}, nil, "DLQ.#", "max-messages=3", finalize, ok},
		{"temporary queues", []command.Grant{all("#")}, nil, "#", "expiry-address=x", "temporary", "temporary"},
		{"a destination without send", []command.Grant{all("sales.#")}, nil, "sales.#", "expiry-address=x", "send", "send"},
		{"only manage", []command.Grant{manager}, map[string]string{"#": "expiry-address=x"}, "sales.#", "max-ttl=1", ok, ok},
		{
			"an inherited destination",
			[]command.Grant{manager, all("x")},
			map[string]string{"#": "expiry-address=x"},
			"sales.#", "max-ttl=1", exposes, exposes,
		},
		{
			"a destination that passes messages on",
			[]command.Grant{manager, all("y")},
			map[string]string{"#": "expiry-address=x", "x": "max-ttl=1 expiry-address=y"},
			"sales.#", "max-ttl=1", exposes, exposes,
		},
		{
			"removing an exemption",
			[]command.Grant{manager, all("x")},
			map[string]string{"#": "max-ttl=1 expiry-address=x", "sales.#": "max-ttl=0"},
			"sales.#", "", exposes, exposes,
		},
		{
			"the default dead-letter queue",
			[]command.Grant{manager, all("DLQ.*.eu")},
			nil, "sales.#", "max-failures=1", exposes, exposes,
		},
		{
			"a delay that fills the hour with two attempts",
			[]command.Grant{manager, all("DLQ.#")},
			nil, "sales.#", "redelivery-delay=3600000", exposes, exposes,
		},
		{
			"a delay beside a fixed number of attempts",
			[]command.Grant{manager, all("DLQ.#")},
			map[string]string{"sales.#": "max-failures=5"},
			"sales.#", "max-failures=5 redelivery-delay=3600000", ok, ok,
		},
		{"a limit that moves nothing", []command.Grant{manager, all("DLQ.#")}, nil, "sales.#", "max-messages=1", ok, ok},
	} {
		for level, want := range map[uint32]string{command.Level2: tc.level2, command.Level3: tc.level3} {
			b := newBroker(t, level, tc.grants...)
			for pattern, settings := range tc.stored {
				values, err := adminapi.ParsePolicy(pattern, assignments(t, settings))
				testkit.Must(t, err)
				b.must(&command.PolicyPut{Pattern: pattern, Values: values})
			}
			method := http.MethodPut
			if tc.set == "" {
				method = http.MethodDelete
			}
			status, answer := b.request(method, adminapi.Path("policies", tc.pattern), assignments(t, tc.set))
			if want == ok && status >= 300 || want != ok && (status != http.StatusForbidden || !strings.Contains(answer, want)) {
				t.Errorf("%s, level %d: %d %s, want refusal %q", tc.name, level, status, answer, want)
			}
		}
	}
}

func TestPolicyOfASubscriptionNeedsThePermissionOnItsTopicAndItsLevel(t *testing.T) {
	for _, tc := range []struct {
		level          uint32
		grant, pattern string
		want           int
	}{
		{command.Level12, "paid", "paid::webhooks", http.StatusCreated},
		{command.Level12, "shop.*", "shop.paid::web.hooks", http.StatusCreated},
		{command.Level12, "shop.*", "shop.#::webhooks", http.StatusForbidden},
		{command.Level12, "*.hooks", "paid::web.hooks", http.StatusForbidden},
		{command.Level11, "paid", "paid::webhooks", http.StatusNotImplemented},
	} {
		b := newBroker(t, tc.level, command.Grant{Pattern: tc.grant, Perms: command.AllPerms})
		status, answer := b.request(http.MethodPut, adminapi.Path("policies", tc.pattern), assignments(t, "max-in-flight=1"))
		_, listed := b.request(http.MethodGet, adminapi.Path("policies"), nil)
		if status != tc.want || strings.Contains(listed, tc.pattern) != (status == http.StatusCreated) {
			t.Errorf("%+v: %d %s, and the list is %s", tc, status, answer, listed)
		}
	}
}

func TestOnlyAManagerOfTheClusterChangesQueueOf(t *testing.T) {
	for pattern, allowed := range map[string]bool{"other": false, command.ClusterAddress: true} {
		b := newBroker(t, command.Level6, command.Grant{Pattern: "#", Perms: command.AllPerms},
			command.Grant{Pattern: pattern, Perms: command.PermManage})
		b.must(&command.PolicyPut{Pattern: "jobs", Values: []command.PolicyValue{{Setting: command.QueueOf, Text: "job"}}})
		for _, c := range []struct{ method, queue, set string }{
			{http.MethodPut, "mine", "queue-of=job"},
			{http.MethodPut, "jobs", "queue-of=other"},
			{http.MethodPut, "jobs", "duplicate-ids=5"},
			{http.MethodDelete, "jobs", ""},
		} {
			status, answer := b.request(c.method, adminapi.Path("policies", c.queue), assignments(t, c.set))
			if allowed != (status < 300) || !allowed && !strings.Contains(answer, "queue-of decides") {
				t.Errorf("with manage on %s, %v: %d %s", pattern, c, status, answer)
			}
		}
	}
}

func assignments(t *testing.T, text string) adminapi.Settings {
	t.Helper()
	s, err := adminapi.ParseAssignments(strings.Fields(text))
	testkit.Must(t, err)
	return s
}

func TestSubscriptionExpiryNeedsThePermissionToDelete(t *testing.T) {
	for perms, want := range map[command.Permission]int{
		command.AllPerms: http.StatusCreated, command.AllPerms &^ command.PermDelete: http.StatusForbidden,
	} {
		b := newBroker(t, command.Level8, command.Grant{Pattern: "sales.#", Perms: perms})
		status, answer := b.request(http.MethodPut, adminapi.Path("policies", "sales.#"),
			assignments(t, "subscription-expiry=7d"))
		if status != want {
			t.Errorf("with %v: %d %s", perms, status, answer)
		}
	}
}
