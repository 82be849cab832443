package state

import (
	"bytes"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// A node's records are applied only in unbroken sequence. [1.1]
func TestUnbrokenSequence(t *testing.T) {
	b := newBroker(t)
	create := func(number uint64, name string) []command.Effect {
		b.numbers[1] = number - 1
		return b.do(1, &command.QueueCreate{Name: name})
	}
	create(1, "a")
	create(3, "c")
	if e := b.one(command.EffectExpected); e.Number != 2 || e.Node != 1 || e.Epoch != b.epochs[1] {
		t.Fatalf("%+v", e)
	}
	create(1, "again")
	if len(b.effects) != 0 {
		t.Fatalf("%+v", b.effects)
	}
	create(2, "b")
	b.numbers[1] = 3
	r := []command.Record{b.record(1, &command.QueueCreate{Name: "e"}), b.record(1, &command.QueueCreate{Name: "f"})}
	b.entry(r...) // 4 and 5 arrive where 3 is expected, and get one answer
	if e := b.one(command.EffectExpected); e.Number != 3 {
		t.Fatalf("%+v", e)
	}
	if n := len(b.m.Queues()); n != 2 {
		t.Fatalf("%d queues", n)
	}
	if _, next := b.m.Epoch(1); next != 3 {
		t.Fatalf("next %d", next)
	}
}

// An epoch starts with NodeUp, ends with NodeDown or a restart, and never comes back. [1.2]
func TestEpochs(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 5)
	p.send("q", "a")
	old := b.epochs[1]
	// A repeated NodeUp changes nothing and gets the same reply.
	b.system(&command.NodeUp{Node: 1, Nonce: [16]byte{1}, Announcement: command.Announcement{Level: command.Level}})
	if e := b.one(command.EffectNodeUp); e.Epoch != old || e.Detail != [16]byte{1} {
		t.Fatalf("%+v", e)
	}
	b.wantDepth("q", 1, 1)
	// A restart has a new nonce, and ends the old connections in the same entry.
	b.up(1)
	b.wantDepth("q", 1, 0)
	// A late NodeDown or record of the old epoch does not affect the new one.
	b.system(&command.NodeDown{Node: 1, Epoch: old})
	if len(b.effects) != 0 || b.m.members.nodes[1].epoch != b.epochs[1] {
		t.Fatalf("%+v", b.effects)
	}
	late := b.record(1, &command.QueueCreate{Name: "late"})
	late.Epoch = old
	b.entry(late)
	if _, ok := b.m.Queue("late"); ok {
		t.Fatal("a record of an ended epoch was applied")
	}
	b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
	if e := b.one(command.EffectNodeDown); e.Epoch != b.epochs[1] || e.Node != 1 {
		t.Fatalf("%+v", e)
	}
	// A late repeat of its NodeUp does not revive the epoch.
	b.system(&command.NodeUp{Node: 1, Nonce: [16]byte{b.nonces}, Announcement: command.Announcement{Level: command.Level}})
	if len(b.effects) != 0 || len(b.m.Nodes()) != 2 {
		t.Fatalf("%+v", b.effects)
	}
}

// An entry with earlier times moves neither clock back.
func TestTimesNeverGoBack(t *testing.T) {
	b := newBroker(t)
	b.wall, b.uptime = b.wall+1000, b.uptime+1000
	b.system(&command.Tick{})
	wall, uptime := b.m.Times()
	b.wall, b.uptime = 5, 5
	b.system(&command.Tick{})
	if c, r := b.m.Times(); c != wall || r != uptime {
		t.Fatalf("%d %d", c, r)
	}
}

// A large command arrives in parts, with other commands in between, and takes effect with its last part. An
// incomplete one is dropped when its epoch ends.
func TestParts(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.do(1, &command.QueueCreate{Name: "q"})
	body := bytes.Repeat([]byte("x"), 3000)
	whole := command.Append(nil, &command.Send{Conn: p.id, Request: 1, Address: "q", Message: body})
	whole = command.Append(whole, &command.Send{Conn: p.id, Request: 2, Address: "q", Message: body})
	part := func(n uint64, from, to int) *command.Part {
		return &command.Part{Command: n, Offset: uint64(from), Last: to == len(whole), Data: whole[from:to]}
	}
	p.do(1, part(1, 0, 1000))
	p.send("q", "between")
	b.wantDepth("q", 1, 0)
	p.do(1, part(1, 1000, 2000), part(1, 2000, len(whole)))
	if n := len(b.kind(command.EffectSent)); n != 2 {
		t.Fatalf("%d answers", n)
	}
	b.wantDepth("q", 3, 0)
	b.wantNoKeys(keys.Part)
	p.do(1, part(2, 0, 1000))
	b.up(1)
	b.do(1, part(2, 1000, len(whole)))
	b.wantDepth("q", 3, 0)
	b.wantNoKeys(keys.Part)
}

// The parts of two different commands are never joined.
func TestPartsOfTwoCommandsAreNotJoined(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 0)
	body := command.Append(nil, &command.Send{Conn: p.id, Address: "q", Message: []byte("a")})
	b.do(1, &command.Part{Command: 1, Data: body[:9]})
	b.do(1, &command.Part{Command: 2, Offset: 9, Last: true, Data: body[9:]})
	b.do(1, &command.Part{Command: 1, Offset: 9, Last: true, Data: body[9:]})
	b.wantDepth("q", 0, 0)
}

// A transaction of 64 MiB commits in one entry.
func TestLargeCommit(t *testing.T) {
	testkit.Slow(t)
	b := newBroker(t)
	b.noTwin = true
	p := b.connect(1, "p")
	p.do(1, &command.QueueCreate{Name: "q"})
	c := &command.Commit{Conn: p.id, Request: 5, Operations: -1, Counted: 64}
	for range 64 {
		c.Sends = append(c.Sends, command.TxSend{Address: "q", Message: make([]byte, 1<<20)})
	}
	whole := command.Append(nil, c)
	for at := 0; at < len(whole); at += command.MaxPartBytes {
		end := min(at+command.MaxPartBytes, len(whole))
		b.do(1, &command.Part{Command: 1, Offset: uint64(at), Last: end == len(whole), Data: whole[at:end]})
	}
	wantOutcome(t, b.one(command.EffectDecided), command.TxCommitted, "")
	b.wantDepth("q", 64, 0)
}

// A panic in the check step becomes a refusal and changes nothing. [4.4]
func TestPanicInCheckIsARefusal(t *testing.T) {
	b := newBroker(t)
	p := b.connectGo(1, "p", 1, 1)
	b.noTwin = true
	before := b.m.dump()
	b.m.entry.record = command.Record{Node: 1, Epoch: b.epochs[1]}
	client := b.m.clients.conns[p.id].client
	b.m.clients.conns[p.id].client = nil // makes the check dereference nil
	b.m.writer.out = b.disk
	b.m.execute(&command.SessionOpen{Conn: p.id, Request: 1, Nonce: [16]byte{1}})
	wantCondition(t, b.m.entry.effects[0], command.CondInternal)
	evidence := b.m.entry.nodeEffects[len(b.m.entry.nodeEffects)-1]
	if !strings.Contains(evidence.Reason, "SessionOpen") || !strings.Contains(string(evidence.Payload), "/sessions") {
		t.Errorf("the node is told %q, with the stack %s", evidence.Reason, evidence.Payload)
	}
	b.m.clients.conns[p.id].client = client
	if after := b.m.dump(); after != before {
		t.Fatalf("before %s\nafter %s", before, after)
	}
}

// Malformed or unknown entries and records stop the node.
func TestMalformedEntryOrRecordStopsTheNode(t *testing.T) {
	for _, entry := range [][]byte{nil, {9, 0, 0, 0}, {1, 0, 0, 0, 5}, command.AppendRecord([]byte{1, 0, 0, 0}, command.Record{Body: []byte{200, 1, 0}})} {
		if _, err := New(1).Apply(1, entry, newDisk(), nil); err == nil {
			t.Errorf("%x was applied", entry)
		}
	}
	for _, kv := range [][2]string{{"\x00\x01\x01", ""}, {"\x00\x02\x01", "x"}, {"\x00\x01\x70", ""}, {"\x00\x01\x22\x00\x00\x00\x00\x00\x00\x00\x01", "\x01\x01\x01"}} {
		_, err := Load(1, func(yield func(k, v []byte) bool) { yield([]byte(kv[0]), []byte(kv[1])) })
		if err == nil {
			t.Errorf("%q was loaded", kv)
		}
	}
}
