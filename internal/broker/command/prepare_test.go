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

func TestJoinedSendsNeedLevel4AndMustBeAmongTheSends(t *testing.T) {
	c := &Prepare{
		Commit: Commit{Sends: []TxSend{{Target: 3, Message: []byte("m")}}}, XID: "x", Mode: PrepareXA,
		Joined: []JoinedSends{{User: "bob", Count: 1}},
	}
	var d Decoder
	d.Reset(Append(nil, c))
	if got := d.Next(); !reflect.DeepEqual(got, c) || LevelOf(c) != Level4 {
		t.Errorf("decoded %+v (%v) of level %d, want %+v", got, d.Err(), LevelOf(c), c)
	}
	c.Joined[0].Count++
	d.Reset(Append(nil, c))
	if d.Next() != nil || d.Err() == nil {
		t.Error("decoded more joined sends than sends")
	}
}

func TestRolesOfACredentialNeedLevel5(t *testing.T) {
	sends := []TxSend{{Target: 3, Message: []byte("m")}, {Target: 3, Message: []byte("n")}}
	joined := []JoinedSends{{User: "bob", Count: 1}, {User: "oidc:anna", Count: 1, Roles: []string{"shop"}}}
	var d Decoder
	for _, c := range []Command{
		&ConnOpen{Local: 1, Principal: "oidc:anna", Roles: []string{"client", "shop"}},
		&Prepare{Commit: Commit{Sends: sends}, XID: "x", Mode: PrepareXA, Joined: joined},
	} {
		d.Reset(Append(nil, c))
		if got := d.Next(); !reflect.DeepEqual(got, c) || LevelOf(c) != Level5 {
			t.Errorf("decoded %+v (%v) of level %d, want %+v", got, d.Err(), LevelOf(c), c)
		}
	}
}
