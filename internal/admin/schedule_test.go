package admin

import (
	"net/http"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestSchedulesStayWithinTheirUsersPermissions(t *testing.T) {
	b := newBroker(t, command.Level,
		command.Grant{Pattern: "own", Perms: command.AllPerms},
		command.Grant{Pattern: "sent", Perms: command.PermSend | command.PermView},
		command.Grant{Pattern: "managed", Perms: command.PermManage | command.PermView})
	b.must(&command.UserPut{Rule: command.UserNew, Name: "other"}, &command.AccessPut{
		Subject: command.Subject{Name: "other"}, Access: command.Access{Roles: []string{command.RoleAdmin}},
	})
	for _, queue := range []string{"own", "sent", "managed", "secret"} {
		b.must(&command.QueueCreate{Name: queue},
			&command.SchedulePut{Schedule: command.Schedule{Name: queue, To: queue, Cron: "@daily", Owner: "other"}})
	}
	b.must(&command.SchedulePut{Schedule: command.Schedule{Name: "clusters", To: "own", Cron: "@daily"}})
	to := func(queue string) adminapi.ScheduleSpec {
		return adminapi.ScheduleSpec{To: queue, Cron: "@daily", Owner: "other"}
	}
	for _, c := range []struct {
		request string
		body    any
		status  int
	}{
		{"PUT new", to("sent"), http.StatusForbidden},
		{"PUT new", to("managed"), http.StatusForbidden},
		{"PUT new", to("own"), http.StatusCreated},
		{"PUT new", to("secret"), http.StatusForbidden},
		{"POST new run", nil, http.StatusOK},
		{"GET secret", nil, http.StatusNotFound},
		{"PUT secret", to("own"), http.StatusForbidden},
		{"POST secret run", nil, http.StatusNotFound},
		{"DELETE secret", nil, http.StatusForbidden},
		{"PUT sent pause", nil, http.StatusForbidden},
		{"POST sent run", nil, http.StatusForbidden},
		{"POST managed run", nil, http.StatusForbidden},
		{"PUT managed pause", nil, http.StatusOK},
		{"PUT clusters", to("own"), http.StatusForbidden},
		{"PUT clusters pause", nil, http.StatusForbidden},
		{"DELETE own", nil, http.StatusOK},
	} {
		words := strings.Fields(c.request)
		status, answer := b.request(words[0], adminapi.Path(append([]string{"schedules"}, words[1:]...)...), c.body)
		if status != c.status {
			t.Errorf("%s %+v: %d %s, want %d", c.request, c.body, status, answer, c.status)
		}
	}
	if s, _ := b.Machine.Schedule("new"); s.Owner != "team" || s.Messages != 1 {
		t.Errorf("the user's schedule is %+v", s)
	}
	if _, list := b.request(http.MethodGet, adminapi.Path("schedules"), nil); strings.Contains(list, "secret") {
		t.Errorf("the list is %s", list)
	}
}

func TestRunsWithTheSameKeySendOneMessage(t *testing.T) {
	b := newBroker(t, command.Level, command.Grant{Pattern: "q", Perms: command.AllPerms})
	b.must(&command.QueueCreate{Name: "q"},
		&command.SchedulePut{Schedule: command.Schedule{Name: "s", To: "q", Cron: "@daily", Owner: "team"}})
	for _, c := range []struct {
		key      string
		status   int
		messages uint64
	}{
		{"a", http.StatusOK, 1},
		{"a", http.StatusOK, 1},
		{"a%20b", http.StatusBadRequest, 1},
		{"", http.StatusOK, 2},
		{"", http.StatusOK, 3},
	} {
		status, answer := b.request(http.MethodPost, adminapi.Path("schedules", "s", "run")+"?key="+c.key, nil)
		if s, _ := b.Machine.Schedule("s"); status != c.status || s.Messages != c.messages {
			t.Errorf("%+v: %d %s, and %d messages", c, status, answer, s.Messages)
		}
	}
}
