package admin

import (
	"net/http"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestRouteChangesStayWithinTheAuthorsRights(t *testing.T) {
	b := newBroker(t, command.Level,
		command.Grant{Pattern: "own.#", Perms: command.AllPerms},
		command.Grant{Pattern: "readable", Perms: command.ClientPerms})
	for _, name := range []string{"own.a", "own.b", "readable", "foreign"} {
		b.must(&command.QueueCreate{Name: name})
	}
	for _, r := range []command.Route{
		{Name: "audit", From: "own.a", To: "foreign", Copy: true},
		{Name: "inbound", From: "foreign", To: "own.b", Owner: "other"},
		{Name: "unrelated", From: "foreign", To: "readable", Owner: "other"},
	} {
		b.must(&command.RoutePut{Route: r})
	}
	for _, c := range []struct {
		method, name string
		body         any
		want         int
	}{
		{http.MethodPut, "new", adminapi.RouteSpec{From: "readable", To: "own.b"}, http.StatusForbidden},
		{http.MethodPut, "new", adminapi.RouteSpec{From: "own.a", To: "foreign", Copy: true}, http.StatusForbidden},
		{
			http.MethodPut, "new", adminapi.RouteSpec{From: "own.a", To: "own.b"}, http.StatusCreated,
		}, // audit still gets its copies
		{http.MethodPut, "new", adminapi.RouteSpec{
			From: "own.a", To: "readable", Copy: true, Owner: "other",
		}, http.StatusOK},
		{http.MethodPut, "audit", adminapi.RouteSpec{From: "own.a", To: "own.b"}, http.StatusForbidden},
		{http.MethodDelete, "audit", nil, http.StatusForbidden},
		{http.MethodGet, "audit", nil, http.StatusOK},
		{http.MethodGet, "unrelated", nil, http.StatusNotFound},
		{http.MethodDelete, "unrelated", nil, http.StatusForbidden},
		{http.MethodDelete, "inbound", nil, http.StatusOK},
	} {
		if status, answer := b.request(c.method, adminapi.Path("routes", c.name), c.body); status != c.want {
			t.Errorf("%+v: %d %s", c, status, answer)
		}
	}
	if added := b.Machine.Routes()[1]; added.Owner != "team" {
		t.Errorf("its author does not own %+v", added)
	}
}

func TestAddressIsNotCreatedIfItsFirstRoutesAreForbiddenOrInvalid(t *testing.T) {
	b := newBroker(t, command.Level, command.Grant{Pattern: "own.#", Perms: command.AllPerms})
	path := adminapi.Path("queues", "own.new")
	for spec, want := range map[adminapi.RouteSpec]int{
		{From: "own.new", To: "foreign"}: http.StatusForbidden,
		{From: "own.a", To: "own.b"}:     http.StatusBadRequest,
		{From: "own.new"}:                http.StatusBadRequest,
	} {
		body := adminapi.FirstRoutes{Routes: map[string]adminapi.RouteSpec{"r": spec}}
		if status, answer := b.request(http.MethodPut, path+"?routes=true", body); status != want {
			t.Errorf("%+v: %d %s", spec, status, answer)
		}
	}
	if status, answer := b.request(http.MethodPut, path, "an ignored body"); status != http.StatusCreated {
		t.Errorf("%d %s", status, answer)
	}
}
