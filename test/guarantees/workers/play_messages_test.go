package workers

import (
	"fmt"
	"reflect"
	"time"

	"github.com/oncemq/oncemq"
)

// meaning returns the parts of a message that a worker must pass on, by name.
func meaning(m *oncemq.Message) map[string]any {
	return map[string]any{
		"value": m.Value, "data": m.Data, "content type": m.ContentType, "properties": m.Properties,
		"correlation ID": m.CorrelationID, "reply-to": m.ReplyTo, "subject": m.Subject,
		"group": m.GroupID, "group sequence": m.GroupSequence, "priority": m.Priority,
		"expiry": m.TTL > 0 || !m.ExpiresAt.IsZero(),
	}
}

func passesMessagesOn(r *run) {
	copies := r.out + "_copies"
	w := r.start()
	for i, m := range []oncemq.Message{
		{Value: "Zürich", CorrelationID: "request-7", ReplyTo: r.out + "_replies", Subject: "paid"},
		{Value: "", GroupID: "customer", GroupSequence: 3, TTL: time.Hour},
		{Data: []byte{0, 0xff}, ContentType: "application/octet-stream", CorrelationID: []byte{7}},
		{Data: []byte(`{"price": 1.0}`), ContentType: "application/json"},
		{Value: map[string]any{"int": int32(1), "long": int64(1), "double": 1.0, "bytes": []byte{1}}},
	} {
		m.Priority = 7
		m.Properties = map[string]any{
			"order": int32(i + 1), "byte": int8(1), "short": int16(1), "long": int64(1), "large": int64(1<<62 + 1),
			"float": float32(0.1), "double": 1.0, "boolean": true, "string": "1",
		}
		r.check(r.post(&m).Wait(r.Context()))
		w.next(r.sent).do("resend", copies, 0).succeed()
		r.awaitDepth(copies, r.sent)
		if r.client.decodesText && m.ContentType == "application/json" {
			m.Value = string(m.Data)
			m.Data = nil
		}
		got := meaning(r.browse(copies)[i].Message)
		for part, want := range meaning(&m) {
			if !reflect.DeepEqual(got[part], want) {
				r.Errorf("order %d has the %s %s, want %s", r.sent, part, withTypes(got[part]), withTypes(want))
			}
		}
	}
}

// withTypes formats a value so that equal numbers of different types differ.
func withTypes(v any) string {
	entries, ok := v.(map[string]any)
	if !ok {
		return fmt.Sprintf("%T(%[1]v)", v)
	}
	typed := map[string]string{}
	for key, value := range entries {
		typed[key] = withTypes(value)
	}
	return fmt.Sprint(typed)
}

func repliesInOrder(r *run) {
	r.orderLike(5, oncemq.Message{GroupID: "account", ReplyTo: r.out + "_replies"}, 0)
	w := r.start("reply=true", "workers=4")
	for order := 1; order <= r.sent; order++ {
		if order%2 == 1 {
			w.next(order).fail("retry", "busy")
		}
		w.next(order).succeed()
	}
	w.drain()
}

// listensToNewTopic has a second listener with a ledger of its own, because each order is handled twice.
func listensToNewTopic(r *run) {
	other := newRun(r.T, r.drivers, r.site, "new-topic-other")
	listeners := []*worker{r.start("listen=true"), other.start("listen=true", "from="+r.in)}
	for _, w := range listeners {
		w.awaitSubscribed()
	}
	r.order(4)
	for _, w := range listeners {
		for order := 1; order <= r.sent; order++ {
			w.next(order).succeed()
		}
		w.r.awaitDepth(w.r.out, r.sent)
	}
	other.worker.stop()
}

func reportsSubscription(r *run) {
	w := r.start("workers=4")
	w.awaitSubscribed()
	if n := r.queue(r.in).Consumers; n != 4 {
		r.Errorf("%d of 4 workers have attached", n)
	}
	w.stop()
	if w.subscribed != 1 {
		r.Errorf("reported %d times", w.subscribed)
	}
}

func (w *worker) awaitSubscribed() {
	w.r.Helper()
	w.await("the worker has subscribed", func() bool { return w.subscribed > 0 })
}
