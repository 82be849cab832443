package diagnose

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
)

// twoQueues is a Source with the queues "a b" and "c". Each has three messages, and a batch has one.
type twoQueues struct{}

func (twoQueues) Call(_ context.Context, _, _ string, _, answer any) error {
	return json.Unmarshal([]byte(`{"queues": [{"name": "a b"}, {"name": "c"}]}`), answer)
}

func (twoQueues) Browse(_ context.Context, b admin.Browse, fn func(*admin.Message) error) (admin.Slice, error) {
	next := b.After + 1
	return admin.Slice{Incarnation: 7, Next: next, More: next < 3}, fn(&admin.Message{Position: next})
}

func TestScansContinueWhereTheirTimeRanOut(t *testing.T) {
	t.Parallel()
	var found []string
	for scan := (admin.Scan{Until: time.Unix(1, 0)}); len(found) < 10; {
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

	first, err := Service{}.DeadLetters(t.Context(), twoQueues{}, "c", "", 0, admin.Scan{Until: time.Unix(1, 0)})
	rest, err2 := Service{}.DeadLetters(t.Context(), twoQueues{}, "c", "", 0, admin.Scan{After: first.Next})
	if err = errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	if first.Groups[0].Messages != 1 || rest.Groups[0].Messages != 2 || rest.Next != "" {
		t.Errorf("counted %+v and then %+v, want 1 and 2 messages", first, rest)
	}
	_, err = Service{}.DeadLetters(t.Context(), twoQueues{}, "a b", "", 0, admin.Scan{After: first.Next})
	if admin.StatusOf(err) != 400 {
		t.Errorf("the cursor of another queue: %v, want status 400", err)
	}
}

// failing is a Source whose calls all fail.
type failing struct {
	admin.Source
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
		{"node", down, admin.CheckCritical},
		{"ready", down, admin.CheckCritical},
		{"disk", down, admin.CheckUnknown},
		{"cluster", &admin.StatusError{Code: 503, Text: "no quorum"}, admin.CheckCritical},
		{"queue", &admin.StatusError{Code: 404, Text: "no queue"}, admin.CheckCritical},
		{"cert", &admin.StatusError{Code: 403, Text: "no permission"}, admin.CheckUnknown},
	} {
		f := Service{}.Check(t.Context(), failing{err: c.err}, admin.Check{Name: c.check})
		if f.Check != c.check || f.Status != c.want || f.Text != c.err.Error() || len(f.Values) > 0 {
			t.Errorf("%s with %q: %+v, want %s", c.check, c.err, f, c.want)
		}
	}
}

// A node that has applied no entry yet knows no members.
func TestClusterWithoutMembersIsCritical(t *testing.T) {
	t.Parallel()
	if f := (Service{}).Check(t.Context(), failing{}, admin.Check{Name: "cluster"}); f.Status != admin.CheckCritical {
		t.Errorf("%+v", f)
	}
}
