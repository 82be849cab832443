package bench

import (
	"context"
	"encoding/xml"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
)

func TestHistogramErrsUpwardsByLessThanAPercent(t *testing.T) {
	for v := int64(0); v < 1<<valueBits; v += 1 + v/50 {
		var h histogram
		h.add(v)
		h.add(1 << 62)
		if got := h.quantile(.5); got < v || got > v+v/100 {
			t.Fatalf("%d came out as %d", v, got)
		}
	}
}

// A stall for a tenth of the run delays a tenth of the operations, although only one is in flight during it.
func TestNoCoordinatedOmission(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := 0
		r, _ := Config{Duration: 10 * time.Second, Rate: 100}.Measure(t.Context(), "x", 1, func(int) (Op, error) {
			return func(context.Context) error {
				if n++; n == 300 {
					time.Sleep(time.Second)
				}
				return nil
			}, nil
		})
		if r.PerS != 100 || r.P50 != 0 || r.P99 < 900_000 || r.P99 > 910_000 || r.Max != 1_000_000 {
			t.Errorf("%+v", r)
		}
	})
}

func TestEndToEndIgnoresOtherRunsMessages(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		queue := make(chan []byte, 10)
		queue <- make([]byte, 100) // a message from another run
		r, err := Config{Duration: time.Second, Rate: 100}.Across(t.Context(),
			func(_ context.Context, b []byte) error { queue <- b; return nil },
			func(context.Context) ([]byte, error) { b := <-queue; time.Sleep(3 * time.Millisecond); return b, nil })
		if err != nil || r.PerS != 100 || r.P50 != 3000 || r.Max != 3000 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestReports(t *testing.T) {
	a := Result{Name: "</script><b>", PerS: 100, Offered: 200, Rates: []Point{{1, 100}}}
	if got, err := ParseResult(Report(a)); err != nil || !reflect.DeepEqual(got, a) {
		t.Errorf("read again: %+v, %v", got, err)
	}
	both := string(Report(a, Result{Name: "b", PerS: 150, Settings: "--size 1"}))
	for text, want := range map[string]bool{"<td>1.50<td>-": true, "keep up with 200": true, "settings differ": true, "<b>": false, "NaN": false, "Inf": false} {
		if strings.Contains(both, text) != want {
			t.Errorf("%q is there: want %t", text, want)
		}
	}
	if _, err := ParseResult([]byte(both)); err == nil {
		t.Error("two runs are taken for one")
	}
	if err := xml.Unmarshal([]byte(Plot{Title: "a & b", LogY: true, Series: []Series{{"<", []Point{{0, 0}}}}}.SVG()), new(struct{})); err != nil {
		t.Error(err)
	}
}
