//go:build mangle

package amqp

import "testing"

// With the build tag, data that was returned earlier is overwritten, which exposes a forgotten copy.
func TestMangling(t *testing.T) {
	var d Decoder
	b := AppendFrame(nil, 0, &Transfer{Handle: 1, DeliveryTag: []byte("tag")}, []byte("payload"))
	f, _, err := d.Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	kept := f.Body.(*Transfer)
	if _, _, err := d.Decode(AppendFrame(nil, 0, nil, nil)); err != nil {
		t.Fatal(err)
	}
	if kept.Handle == 1 || string(kept.DeliveryTag) == "tag" {
		t.Errorf("the previous frame's transfer was not overwritten: %+v", kept)
	}
	Mangle(b)
	if string(f.Payload) == "payload" {
		t.Error("the payload of a released buffer was not overwritten")
	}
}
