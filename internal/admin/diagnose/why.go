package diagnose

import (
	"context"
	"net/http"
	"net/url"

	"github.com/oncemq/oncemq/internal/admin"
)

// Why implements [admin.Diagnoses].
func (Service) Why(ctx context.Context, from admin.Source, kind, name string) (e admin.Explanation, err error) {
	q, err := get[admin.Queue](ctx, from, admin.Path("queues", name)+"?kind="+url.QueryEscape(kind))
	if err != nil {
		return e, err
	}
	if kind != "" && q.Kind != kind { // nodes of earlier versions ignore the parameter
		return e, admin.WrongKind(name, q.Kind, kind)
	}
	problems, err := get[admin.ProblemReasons](ctx, from, admin.Path("queues", name, "problems"))
	if err != nil && admin.StatusOf(err) != http.StatusNotFound {
		return e, err
	}
	if problems.Reasons == nil { // an older node has its own explanation, or none
		e, err = get[admin.Explanation](ctx, from, admin.Path("queues", name, "why"))
		if admin.StatusOf(err) != http.StatusNotFound {
			return e, err
		}
		problems.Reasons = []string{"this node is too old to give reasons: ask with the oncemq of its own release"}
	}
	e = admin.Explanation{Name: q.Name, Depth: q.Depth, InFlight: q.InFlight, Consumers: q.Consumers}
	routes, notes, err := routeReasons(ctx, from, q.Name)
	if err != nil {
		return e, err
	}
	retries, err := retriesOf(ctx, from, q.Name)
	if err != nil {
		return e, err
	}
	e.Retrying, e.Retries = retries.Total, retries.Retries
	e.Failing = max(retries.Failing, retries.Total) // an older node has only the latter
	steps := haltedSteps(ctx, from, &q, e.Retries)
	e.Reasons = append(problems.Reasons, steps...) // never nil, which JSON would show as null
	e.Reasons = append(e.Reasons, routes...)
	e.RouteNotes = notes
	e.Settings, _, err = admin.List[admin.Origin](ctx, from, admin.Path("addresses", q.Name, "policy"), "settings", nil)
	if err != nil {
		return e, err
	}
	if schedule, err := ScheduleAt(LevelOf(ctx, from), e.Settings); err == nil && e.Failing > 0 {
		e.Reasons = append(e.Reasons, DescribeSchedule(schedule))
	}
	// The status needs a permission that the caller may lack.
	if st, err := get[admin.Status](ctx, from, admin.Path("status")); err == nil {
		e.Reasons = append(e.Reasons, st.Alarms...)
	}
	return e, nil
}
