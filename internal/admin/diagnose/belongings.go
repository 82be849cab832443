package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// Belongings are the things that are tied to users' names, and so outlive the users.
type Belongings struct {
	Subscriptions []adminapi.Subscription
	Transactions  []adminapi.Transaction
	Routes        map[string]adminapi.RouteSpec // by name
	Schedules     map[string]adminapi.ScheduleSpec
	// Certificates is set if the answering node takes client certificates. It cannot know which ones exist.
	Certificates bool
}

// ReadBelongings returns those that the caller may view. A user other than "" narrows the subscriptions and
// transactions. With an error of from, it still returns what it could read.
func ReadBelongings(ctx context.Context, from adminapi.Source, user string) (Belongings, error) {
	subscriptions, err1 := adminapi.ListSubscriptions().
		With(adminapi.Is(&adminapi.FieldsOf[adminapi.Subscription]().User, user).If(user != "")).All(ctx, from)
	transactions, err2 := adminapi.ListPreparedTransactions().
		With(adminapi.Is(&adminapi.FieldsOf[adminapi.Transaction]().User, user).If(user != "")).All(ctx, from)
	routes, err3 := adminapi.ListRoutes().All(ctx, from)
	settings, err4 := adminapi.ListSettings().All(ctx, from)
	b := Belongings{Subscriptions: subscriptions, Transactions: transactions, Routes: map[string]adminapi.RouteSpec{}}
	for _, r := range routes {
		b.Routes[r.Name] = r.RouteSpec
	}
	b.Schedules = map[string]adminapi.ScheduleSpec{}
	schedules, err5 := adminapi.ListSchedules().
		With(adminapi.IsNot(&adminapi.FieldsOf[adminapi.Schedule]().Owner, "")).All(ctx, from)
	for _, s := range schedules {
		b.Schedules[s.Name] = s.ScheduleSpec
	}
	if adminapi.StatusOf(err5) == http.StatusNotFound { // during an upgrade, the node may not know schedules yet
		err5 = nil
	}
	b.Certificates = slices.ContainsFunc(settings,
		func(s adminapi.Setting) bool { return s.Name == "tls-client-ca" && s.Value != "" })
	return b, cmp.Or(err1, err2, err3, err4, err5)
}

// LeftBy returns what stays if the user is deleted. It does not judge whether that is the last administrator.
func (b *Belongings) LeftBy(user string) adminapi.UserRemoval {
	r := adminapi.UserRemoval{Subscriptions: []adminapi.Subscription{}, Transactions: []adminapi.Transaction{}}
	for _, s := range b.Subscriptions {
		if s.User == user && s.Durable {
			r.Subscriptions = append(r.Subscriptions, s)
		}
	}
	for _, t := range b.Transactions {
		if t.User == user {
			r.Transactions = append(r.Transactions, t)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(b.Routes)) {
		if b.Routes[name].Owner == user {
			r.Routes = append(r.Routes, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(b.Schedules)) {
		if b.Schedules[name].Owner == user {
			r.Schedules = append(r.Schedules, name)
		}
	}
	r.Warnings = ownershipWarnings(user, &r)
	if b.Certificates {
		r.Warnings = append(r.Warnings, fmt.Sprintf("Any client certificate for %s stays valid until it expires or "+
			"you revoke it, and would log in as a new user of that name.", user))
	}
	return r
}

func ownershipWarnings(user string, r *adminapi.UserRemoval) []string {
	warnings := []string{}
	var subscriptions, transactions []string
	for _, s := range r.Subscriptions {
		subscriptions = append(subscriptions, fmt.Sprintf("%s::%s (depth %d)", s.Topic, s.Name, s.Depth))
	}
	for _, t := range r.Transactions {
		transactions = append(transactions, fmt.Sprintf("%s (%s)", t.XID, t.State))
	}
	if len(subscriptions) > 0 {
		warnings = append(warnings, fmt.Sprintf("User %s owns durable subscriptions, which stay and keep collecting "+
			"messages: %s.", user, firstFew(subscriptions)))
	}
	if len(transactions) > 0 {
		warnings = append(warnings, fmt.Sprintf("User %s owns two-phase transactions, which stay until an operator "+
			"decides and forgets them: %s.", user, firstFew(transactions)))
	}
	if len(r.Routes) > 0 {
		warnings = append(warnings, fmt.Sprintf("User %s owns routes, which stay but pass no messages without it: %s. "+
			`Sends to their topics may be refused. To keep one working, run oncemq route set NAME --owner "".`,
			user, firstFew(r.Routes)))
	}
	if len(r.Schedules) > 0 {
		warnings = append(warnings, fmt.Sprintf("User %s owns schedules, which stay but send nothing without it: %s. "+
			`To keep one working, run oncemq schedule set NAME --owner "".`, user, firstFew(r.Schedules)))
	}
	if len(warnings) > 0 {
		warnings = append(warnings, fmt.Sprintf("A new user named %s is refused while they exist, unless it is "+
			"added with --inherit.", user))
	}
	return warnings
}
