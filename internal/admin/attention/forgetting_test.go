package attention

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/state"
)

func TestLostIDIsListedForHalfAnHour(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	loss := state.IDLoss{Address: "orders", At: at.UnixMilli(), Age: 90_000}
	shown, recent := DescribeIDLoss(loss, at.Add(29*time.Minute))
	if !recent || !strings.Contains(shown.Text, `29m0s ago, "orders" lost an ID after only 1m30s`) {
		t.Errorf("recent: %v; %+v", recent, shown)
	}
	for _, old := range []state.IDLoss{loss, {}} {
		if _, recent := DescribeIDLoss(old, at.Add(30*time.Minute)); recent {
			t.Errorf("%+v is listed", old)
		}
	}
}
