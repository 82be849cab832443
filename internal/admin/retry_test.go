package admin

import (
	"net/http"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
)

// brokerWithRetry has one message in the queue q, which waits for its retry.
func brokerWithRetry(t *testing.T, perms command.Permission) *broker {
	b := newBroker(t, command.Level, command.Grant{Pattern: "q", Perms: perms})
	b.must(&command.QueueCreate{Name: "q"}, &command.UserPut{Rule: command.UserNew, Name: "worker"})
	b.must(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{{Setting: command.RetryFor, Number: 60_000}}})
	b.must(&command.AccessPut{
		Subject: command.Subject{Name: "worker"}, Revision: command.AnyRevision,
		Access: command.Access{Roles: []string{command.RoleAdmin}},
	})
	opened := b.Apply(&command.ConnOpen{Local: 77, Principal: "worker", ContainerID: "c"})
	conn := opened[0].Detail.(*command.ConnOpened).Conn
	b.Apply(&command.LinkOpen{Conn: conn, Link: 1, Address: "q"})
	b.Apply(&command.Allow{Conn: conn, Link: 1, Messages: 1, Bytes: 1000})
	b.must(&command.Publish{Address: "q", Message: message.AppendAMQPValue(nil, "m")})
	b.Apply(&command.Settle{
		Conn: conn, Link: 1, Refs: []command.DeliveryRef{{Message: 1, Attempt: 1}},
		Disposition: command.Disposition{Outcome: command.Modified, Failed: true},
	})
	return b
}

func TestRetriesAreListedOnlyForThoseWhoMayBrowse(t *testing.T) {
	for _, browse := range []command.Permission{0, command.PermBrowse} {
		_, answer := brokerWithRetry(t, command.PermView|browse).request(http.MethodGet, "/api/v1/queues/q/retries", nil)
		if !strings.Contains(answer, `"total":1`) || strings.Contains(answer, "last_error") != (browse != 0) {
			t.Errorf("with %q, the answer is %s", browse, answer)
		}
	}
}

func TestDeadLetteringARetryNeedsManageAndConsume(t *testing.T) {
	for perms, want := range map[command.Permission]int{
		command.PermManage:                       http.StatusForbidden,
		command.PermConsume:                      http.StatusForbidden,
		command.PermManage | command.PermConsume: http.StatusOK,
	} {
		b := brokerWithRetry(t, perms)
		status,
			answer := b.request(http.MethodPost, "/api/v1/queues/q/retries", adminapi.RetryNow{ID: "1", DeadLetter: true})
		if status != want {
			t.Errorf("with %q, the answer is %d: %s", perms, status, answer)
		}
	}
}

func TestOnlySettingsThatOverrideRetryForAreAWarning(t *testing.T) {
	retryFor := adminapi.Policy{Pattern: "orders.*", Settings: adminapi.Settings{"retry-for": 5000}}
	for pattern, want := range map[string]int{"#": 0, "jobs.eu": 0, "orders.eu": 1} {
		limit := adminapi.Policy{Pattern: pattern, Settings: adminapi.Settings{"max-failures": 7}}
		all := []adminapi.Policy{retryFor, limit}
		for _, changed := range all {
			if got := adminapi.RetryWarnings(changed, all); len(got) != want {
				t.Errorf("setting %q beside %q warns %q", changed.Pattern, pattern, got)
			}
		}
	}
}
