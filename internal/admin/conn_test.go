package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/testing/bubble"
)

// closingNode records the ConnClose commands. Unless it is stalled, its gateway acts on each at once.
type closingNode struct {
	brokerNode
	stalled   bool
	byGateway []bool
}

func (n *closingNode) Request(ctx context.Context, c command.Command) (command.Effect, error) {
	n.byGateway = append(n.byGateway, c.(*command.ConnClose).ByGateway)
	e, err := n.brokerNode.Request(ctx, c)
	if !n.stalled {
		n.broker.pump()
	}
	return e, err
}

func TestClosingAConnectionIsLeftToItsNodeIfPossible(t *testing.T) {
	for name, c := range map[string]struct {
		level     uint32
		stalled   bool
		byGateway []bool
	}{
		"its node answers":    {command.Level4, false, []bool{true}},
		"its node is stalled": {command.Level4, true, []bool{true, false}},
		"below level 4":       {command.Level3, false, []bool{false}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				b := newBroker(t, c.level)
				b.connect("app")
				id := b.Machine.Connections()[0].Conn
				node := &closingNode{brokerNode: brokerNode{broker: b}, stalled: c.stalled}
				w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodDelete, "/", nil)
				r.SetPathValue("id", showID(id))
				a := &api{Config: Config{Node: node, RequestTimeout: time.Minute}}
				if err := a.closeConnection(w, r); err != nil {
					writeError(w, adminapi.StatusOf(err), err)
				}
				if w.Code != http.StatusOK || b.Machine.HasConnection(id) {
					t.Errorf("status %d %s, still open: %v", w.Code, w.Body, b.Machine.HasConnection(id))
				}
				if !slices.Equal(node.byGateway, c.byGateway) {
					t.Errorf("ByGateway was %v, want %v", node.byGateway, c.byGateway)
				}
			})
		})
	}
}

func TestOnlyATransactionWithoutWorkOrFailureIsEmpty(t *testing.T) {
	one := map[string]int{"q": 1}
	all := []gateway.TxInfo{{Sends: one}, {Holds: one}, {Reason: "timeout"}, {Idle: 7 * time.Second}}
	x := showActivity(1, gateway.Activity{Transactions: all}, "transactions")
	w := httptest.NewRecorder()
	r := httptest.NewRequest(http.MethodGet, "/?where=empty=true&fields=idle_s", nil)
	if err := x.write(w, r, "transactions", nil); err != nil {
		t.Fatal(err)
	}
	if got := strings.TrimSpace(w.Body.String()); got != `{"total":1,"transactions":[{"idle_s":7}]}` {
		t.Error(got)
	}
}
