package state

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// The feature level is raised only after every node has announced that it knows the next one. A binary that
// does not know it stops without changing anything.
func TestFinalize(t *testing.T) {
	b := newBroker(t)
	finalize := &command.Finalize{Request: 4, Level: command.Level, Version: "v9.1"}
	b.do(2, finalize)
	if e := b.one(command.EffectCluster); e.Node != 2 || e.Request != 4 || e.Refusal != nil || !e.Existed {
		t.Fatalf("a repeat: %+v", e)
	}
	finalize.Level = command.Level + 2
	b.do(2, finalize)
	if e := b.one(command.EffectCluster); e.Refusal == nil || !strings.Contains(e.Refusal.Description, "can be raised to") {
		t.Fatalf("two levels at once: %+v", e)
	}
	finalize.Level = command.Level + 1
	for n := command.NodeID(1); n <= 3; n++ {
		b.do(2, finalize)
		if e := b.one(command.EffectCluster); e.Refusal == nil || !strings.Contains(e.Refusal.Description, fmt.Sprintf("node %d (node-%d) runs a version", n, n)) {
			t.Fatalf("nodes below %d know the next level: %+v", n, e)
		}
		b.system(&command.NodeUp{Node: n, Nonce: [16]byte{byte(n), 9}, Announcement: command.Announcement{Level: command.Level + 1}})
		b.epochs[n], _ = b.m.Epoch(n)
		b.numbers[n] = 0
	}
	b.disk.log = nil
	entry := command.AppendRecord(command.AppendEntry(nil, b.m.Clocks()),
		b.record(2, &command.QueueCreate{Name: "q"}, finalize, &command.QueueCreate{Name: "p"}))
	_, err := b.m.Apply(b.index+1, entry, b.disk, nil)
	if !errors.Is(err, ErrState) || !errors.Is(err, command.ErrNewer) || !strings.Contains(err.Error(), "run oncemq v9.1 or newer") {
		t.Fatal(err)
	}
	if len(b.disk.log) != 0 {
		t.Fatalf("changes: %v", b.disk.log)
	}
}

// Load stops at an unknown feature level before it reads anything else, and its error names the version to run.
func TestLevelOnDisk(t *testing.T) {
	b := newBroker(t)
	if level, version := b.m.Level(); level != command.Level || version != "v0" {
		t.Fatalf("level %d by %q", level, version)
	}
	key := string(keys.Append(nil, testGroup, keys.Level))
	next := b.disk.copy()
	next.kv[key] = string(putString(putUint(nil, command.Level+1), "v7.0"))
	next.kv[string(keys.Append(nil, testGroup, keys.Clock))] = "in a form of the future"
	_, err := Load(testGroup, next.records(testGroup))
	if !errors.Is(err, ErrState) || !errors.Is(err, command.ErrNewer) || !strings.Contains(err.Error(), "run oncemq v7.0 or newer") {
		t.Error(err)
	}
	next.kv[key] = string(putString(putUint(nil, 0), ""))
	_, err = Load(testGroup, next.records(testGroup))
	if err == nil || !strings.Contains(err.Error(), "damaged") || errors.Is(err, command.ErrNewer) {
		t.Errorf("level 0: %v", err)
	}
}

// A binary stops at a cluster that a newer version bootstrapped. A node whose binary is too old for the cluster
// gets no epoch.
func TestLevelOfOthers(t *testing.T) {
	m := New(testGroup)
	entry := command.AppendRecord(command.AppendEntry(nil, command.EntryHeader{}), command.Record{
		Body: command.Append(nil, &command.ClusterInit{Cluster: [16]byte{1}, Level: command.Level + 1, Version: "v3"}),
	})
	d := newDisk()
	if _, err := m.Apply(1, entry, d, nil); !errors.Is(err, command.ErrNewer) || len(d.log) > 0 {
		t.Errorf("%v, changes %v", err, d.log)
	}
	b := newBroker(t)
	epoch, _ := b.m.Epoch(3)
	b.system(&command.NodeUp{Node: 3, Nonce: [16]byte{3, 9}, Announcement: command.Announcement{Level: command.Level - 1}})
	if now, _ := b.m.Epoch(3); now != epoch || len(b.effects) != 0 {
		t.Errorf("epoch %d, was %d; effects %+v", now, epoch, b.effects)
	}
}

// An unknown command stops the node without any change to the disk, even if it arrives in parts.
func TestUnknownCommand(t *testing.T) {
	unknown := []byte{250, 0}
	for _, inParts := range []bool{false, true} {
		b := newBroker(t)
		body := append(command.Append(nil, &command.QueueCreate{Name: "q"}), unknown...)
		if inParts {
			body = command.Append(nil, &command.Part{Command: 1, Last: true, Data: body})
		}
		entry := command.AppendRecord(command.AppendEntry(nil, b.m.Clocks()),
			command.Record{Node: 1, Epoch: b.epochs[1], Number: 1, Body: body})
		b.disk.log = nil
		_, err := b.m.Apply(b.index+1, entry, b.disk, nil)
		if !errors.Is(err, command.ErrNewer) || !strings.Contains(err.Error(), "kind 250") || len(b.disk.log) != 0 {
			t.Errorf("in parts %v: %v; changes %v", inParts, err, b.disk.log)
		}
	}
}

// A skipped entry has no effect, except that it is recorded and changes the digest.
func TestSkip(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.do(1, &command.QueueCreate{Name: "a"})
	before := b.m.Digest()
	record := b.record(1, &command.QueueCreate{Name: "b"}, &command.ConnEnd{Conn: p.id})
	b.skip(record)
	if _, ok := b.m.Queue("b"); ok || len(b.m.Connections()) != 1 || b.m.Digest() == before {
		t.Fatal("a skipped entry was applied, or its skip isn't in the digest")
	}
	if s := b.m.Skips(); len(s) != 1 || s[0].Index != b.index {
		t.Fatalf("%+v", s)
	}
	// The node is told which record number is missing, and can propose it again.
	b.do(1, &command.QueueCreate{Name: "c"})
	if e := b.one(command.EffectExpected); e.Number != record.Number {
		t.Fatalf("%+v", e)
	}
	b.numbers[1] = record.Number - 1
	b.do(1, &command.QueueCreate{Name: "c"})
	b.wantDepth("c", 0, 0)
}
