package diagnose

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// twoQueues is a Source with the queues "a b" and "c". Each has three messages, and a batch has one.
type twoQueues struct{}

func (twoQueues) Call(_ context.Context, _, _ string, _, answer any) error {
	return json.Unmarshal([]byte(`{"queues": [{"name": "a b"}, {"name": "c"}]}`), answer)
}

func (twoQueues) Browse(
	_ context.Context, b adminapi.Browse, fn func(*adminapi.Message) error,
) (adminapi.Slice, error) {
	next := b.After + 1
	return adminapi.Slice{Incarnation: 7, Next: next, More: next < 3}, fn(&adminapi.Message{Position: next})
}

func TestScansContinueWhereTheirTimeRanOut(t *testing.T) {
	t.Parallel()
	var found []string
	for scan := (adminapi.Scan{Until: time.Unix(1, 0)}); len(found) < 10; {
		trace, err := Service{}.Trace(t.Context(), twoQueues{}, "id", "", scan)
		if err != nil || len(trace.Messages) != 1 {
			t.Fatalf("after %q: %+v, %v; want one batch", scan.After, trace, err)
		}
		found = append(found, trace.Messages[0].Queue+"/"+trace.Messages[0].Position)
		if scan.After = trace.Next; scan.After == "" {
			break
		}
	}
	if want := []string{"a b/1", "a b/2", "a b/3", "c/1", "c/2", "c/3"}; !slices.Equal(found, want) {
		t.Errorf("found %q, want %q", found, want)
	}

	first, err := Service{}.DeadLetters(t.Context(), twoQueues{}, "c", "", 0, adminapi.Scan{Until: time.Unix(1, 0)})
	rest, err2 := Service{}.DeadLetters(t.Context(), twoQueues{}, "c", "", 0, adminapi.Scan{After: first.Next})
	if err = errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	if first.Groups[0].Messages != 1 || rest.Groups[0].Messages != 2 || rest.Next != "" {
		t.Errorf("counted %+v and then %+v, want 1 and 2 messages", first, rest)
	}
	_, err = Service{}.DeadLetters(t.Context(), twoQueues{}, "a b", "", 0, adminapi.Scan{After: first.Next})
	if adminapi.StatusOf(err) != 400 {
		t.Errorf("the cursor of another queue: %v, want status 400", err)
	}
}

// failing is a Source whose calls all fail.
type failing struct {
	adminapi.Source
	err error
}

func (f failing) Call(context.Context, string, string, any, any) error { return f.err }

func TestChecksTellCriticalFromUnknown(t *testing.T) {
	t.Parallel()
	down := errors.New("connection refused")
	for _, c := range []struct {
		check string
		err   error
		want  string
	}{
		{"node", down, adminapi.CheckCritical},
		{"ready", down, adminapi.CheckCritical},
		{"disk", down, adminapi.CheckUnknown},
		{"cluster", &adminapi.StatusError{Code: 503, Text: "no quorum"}, adminapi.CheckCritical},
		{"queue", &adminapi.StatusError{Code: 404, Text: "no queue"}, adminapi.CheckCritical},
		{"cert", &adminapi.StatusError{Code: 403, Text: "no permission"}, adminapi.CheckUnknown},
	} {
		f := Service{}.Check(t.Context(), failing{err: c.err}, adminapi.Check{Name: c.check})
		if f.Check != c.check || f.Status != c.want || f.Text != c.err.Error() || len(f.Values) > 0 {
			t.Errorf("%s with %q: %+v, want %s", c.check, c.err, f, c.want)
		}
	}
}

// A node that has applied no entry yet knows no members.
func TestClusterWithoutMembersIsCritical(t *testing.T) {
	t.Parallel()
	if f := (Service{}).Check(t.Context(), failing{},
		adminapi.Check{Name: "cluster"}); f.Status != adminapi.CheckCritical {
		t.Errorf("%+v", f)
	}
}
