package received

import (
	"encoding/binary"
	"testing"
)

func TestReplayedCopyHasThePlaceOfItsOriginal(t *testing.T) {
	tag := func(position uint64) []byte { return binary.BigEndian.AppendUint64(make([]byte, 8), position) }
	mark := map[string]any{"x-opt-oncemq-replay": map[string]any{
		"queue": "redo", "position": int64(9), "first-queue": "orders", "first-position": int64(2),
	}}
	want := Place{Address: "orders", First: "orders", Here: "redo", Position: 2}
	if got := Locate("redo", "", mark, tag(9)); got != want {
		t.Errorf("the copy is at %+v", got)
	}
	for queue, position := range map[string]uint64{"receipts": 9, "redo": 10} {
		if got := Locate(queue, "", mark, tag(position)); got != Locate(queue, "", nil, tag(position)) {
			t.Errorf("a message that was sent on is at %+v", got)
		}
	}
	mark["x-opt-ORIG-QUEUE"], mark["x-opt-ORIG-MESSAGE-ID"] = "redo", int64(9)
	if got := Locate("redo", "orders", mark, tag(11)); got != want {
		t.Errorf("the retried copy is at %+v", got)
	}
}
