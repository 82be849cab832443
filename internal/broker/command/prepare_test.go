package command

import (
	"reflect"
	"testing"
)

func TestXAFieldsNeedLevel3(t *testing.T) {
	joined := Commit{Settles: []TxSettle{{Conn: 7, Link: 1, Disposition: Disposition{Outcome: Accepted}}}}
	var d Decoder
	for _, c := range []Command{
		&Prepare{XID: "x", Mode: PrepareXA}, &Prepare{XID: "x", Mode: PrepareUnconfirmed}, &Prepare{Commit: joined},
		&Branch{Action: BranchList, XA: true}, &Branch{Action: BranchAsk},
	} {
		if got := LevelOf(c); got != Level3 {
			t.Errorf("%+v needs level %d", c, got)
		}
		d.Reset(Append(nil, c))
		if got := d.Next(); !reflect.DeepEqual(got, c) {
			t.Errorf("decoded %+v (%v), want %+v", got, d.Err(), c)
		}
	}
}
