package state

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// recording is a recorded log: the applied entries, and the digest after each. The recordings of the releases
// are in testdata/logs. A binary that computes a different digest from one of them would disagree with nodes
// that run that release.
//
// A file is gzipped. It starts with recordingHeader and the feature level, followed by items. An item is a type
// byte, an index, a length, that many bytes, and the 8-byte big-endian digest, which is zero if the item
// applies nothing. The level, index and length are unsigned varints.
type recording struct {
	data   []byte
	limits []byte // as last recorded
}

const (
	itemBegin         = 1 + iota // a new machine
	itemFewSteps                 // maxSteps 6, minSteps 4, maxGroups 2 from here on
	itemEntry                    // Apply
	itemConfiguration            // Configure
	itemSkip                     // Skip
	itemName                     // the name of the test whose entries follow
	itemLimits                   // the values of limitsOf from here on, as unsigned varints
)

const recordingHeader = "oncemq tape 1\n"

// add records an item. If the item applies something, the caller must call digest afterwards.
func (t *recording) add(what byte, index uint64, data []byte) {
	if t == nil {
		return
	}
	t.data = putUint(append(t.data, what), index)
	t.data = append(putUint(t.data, uint64(len(data))), data...)
	if what <= itemFewSteps || what >= itemName {
		t.data = append(t.data, make([]byte, 8)...)
	}
}

func (t *recording) digest(m *Machine) {
	if t != nil {
		t.data = binary.BigEndian.AppendUint64(t.data, m.Digest())
	}
}

// record returns a recording of seeded random logs that contain every command.
func record(t testing.TB) *recording {
	rec := &recording{data: putUint([]byte(recordingHeader), command.Level)}
	for seed := range uint64(60) {
		rec.add(itemBegin, 0, nil)
		if err := newChaos(t, randomBytes(seed, 3000), rec).play(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	for _, scenario := range []func(*testBroker){
		bridgeSourceScenario, bridgeLifeScenario, siteAndLoginScenario, routeScenario,
		unroutedBridgeScenario, subscriptionBridgeScenario, bridgeAttemptsScenario,
		repeatedStepsScenario, renewedTimesScenario,
		bridgeTakeoverScenario, bridgePeerScenario, qualifiedSendScenario, ledgerScenario, skippedSendsScenario,
		boundQueueScenario, abandonedLinkScenario, closedTokenScenario, removedLeftoversScenario, sendersToldScenario,
		originScenario, overfillScenario, divertedQualifiedScenario, suspendedRouteScenario, routedResendScenario,
		scheduleScenario, temporaryWatchScenario, routeOwnersScenario, historyScenario,
	} {
		rec.add(itemBegin, 0, nil)
		scenario(newRecordedBroker(t, rec))
	}
	rec.add(itemBegin, 0, nil)
	b := newRecordedBroker(t, rec)
	for i := range uint64(6) { // all digests agree, one differs, or all differ
		for n := command.NodeID(1); n <= 3; n++ {
			sum := i
			if i%3 == 1 && n == 2 || i%3 == 2 {
				sum = i<<8 | uint64(n)
			}
			b.system(&command.Digest{Node: n, Index: 4096 * (i + 1), Sum: sum})
		}
	}
	sole := func(nonce byte) {
		b.locals++
		b.do(1, &command.ConnOpen{Local: b.locals, Principal: "alice", ContainerID: "sole", Nonce: [16]byte{nonce}, Attempt: 1, SoleConnection: true})
	}
	sole(1)
	sole(2)
	b.numbers[1]++ // a record is missing
	b.do(1, &command.QueueCreate{Name: "q"})
	return rec
}

// siteAndLoginScenario has the commands of standby sites and external users, both accepted and refused.
func siteAndLoginScenario(b *testBroker) {
	for _, site := range []string{command.MainSite, "nowhere"} {
		b.do(1, &command.Switchover{Request: 1, Site: site})
	}
	for _, name := range []string{"ldap:anna", "oidc:7", "ldap:anna", "anna"} {
		b.do(1, &command.ExternalUserPut{Request: 2, Name: name, AsOf: 1000, Roles: []string{"client"}})
	}
	for _, age := range []int64{2000, 3000, 1000} {
		b.do(1, backupOf(b, age))
	}
}

// replayed counts what a recording contained.
type replayed struct {
	entries  int
	commands map[command.Kind]int
	effects  map[command.EffectKind]int // not counting refusals
}

// replay applies a recording and compares every digest.
func replay(t testing.TB, data []byte) (r replayed) {
	t.Helper()
	rest, ok := bytes.CutPrefix(data, []byte(recordingHeader))
	if !ok {
		t.Fatal("not a recording")
	}
	f := newReader(rest)
	if level := uint32(f.Uint()); level > command.Level {
		t.Fatalf("a recording of feature level %d; this binary knows levels up to %d", level, command.Level)
	}
	r, err := replayEntries(f.Rest())
	if err != nil {
		t.Fatalf("%v", err)
	}
	return r
}

// replayEntries applies the items that follow a recording's header.
func replayEntries(data []byte) (replayed, error) {
	p := player{replayed: replayed{commands: map[command.Kind]int{}, effects: map[command.EffectKind]int{}}}
	for f := newReader(data); f.Len() > 0; {
		what, index := f.Byte(), f.Uint()
		body := f.Take(int(f.Uint()))
		want := f.BigEndian64()
		if f.Err() != nil {
			return p.replayed, fmt.Errorf("the recording is truncated: %w", f.Err())
		}
		if p.prepare(what, body) {
			continue
		}
		if err := p.apply(what, index, body, want); err != nil {
			return p.replayed, fmt.Errorf("entry %d of %q, number %d in the recording: %w", index, p.name, p.entries, err)
		}
	}
	return p.replayed, nil
}

// player applies a recording to a machine.
type player struct {
	replayed
	m    *Machine
	disk *disk
	name string
}

// prepare handles an item that applies nothing, and reports whether this was one.
func (p *player) prepare(what byte, body []byte) bool {
	switch what {
	case itemBegin:
		p.m, p.disk = New(testGroup), newDisk()
		p.disk.quiet = true
		p.m.store.disk.Paging = Paging{p.disk, 1} // the recording machine kept all messages in memory
	case itemFewSteps:
		p.m.entry.maxSteps, p.m.entry.minSteps, p.m.backlog.maxGroups = 6, 4, 2
	case itemName:
		p.name = string(body)
	case itemLimits:
		values := newReader(body)
		for _, limit := range limitsOf(p.m) {
			if values.Len() > 0 {
				*limit = int(values.Uint())
			}
		}
	default:
		return false
	}
	return true
}

func (p *player) apply(what byte, index uint64, body []byte, want uint64) (err error) {
	var effects []command.Effect
	switch what {
	case itemEntry:
		effects, err = p.m.Apply(index, body, p.disk, nil)
		p.count(body)
	case itemConfiguration:
		var c Configuration
		if c, err = DecodeConfiguration(body); err == nil {
			effects, err = p.m.Configure(index, c, p.disk, nil)
		}
	case itemSkip:
		err = p.m.Skip(index, body, p.disk)
	default:
		err = fmt.Errorf("unknown item %d", what)
	}
	if err = errors.Join(err, p.m.Trim()); err != nil {
		return err
	}
	if p.m.Digest() != want {
		return fmt.Errorf("the digest is %016x, recorded was %016x: at feature level %d this entry now changes the state "+
			"differently. Gate the change on the open level (internal/broker/feature-levels.md)", p.m.Digest(), want,
			p.m.cluster.level.number)
	}
	for _, e := range effects {
		if e.Refusal == nil || e.Kind == command.EffectConnEnded || e.Kind == command.EffectLinkEnded {
			p.effects[e.Kind]++
		}
	}
	p.entries++
	return nil
}

func (r *replayed) count(entry []byte) {
	_, records, _ := command.DecodeEntry(entry)
	for len(records) > 0 {
		var rec command.Record
		rec, records, _ = command.DecodeRecord(records)
		var d command.Decoder
		d.Reset(rec.Body)
		for c := d.Next(); c != nil; c = d.Next() {
			r.commands[c.Header().Kind]++
		}
	}
}

var (
	recordTo = flag.String("record", "", "the file that TestRecord writes a recording to")
	logsIn   = flag.String("logs", "", "a further directory of recordings for TestReplay")
)

// TestRecord makes a recording and checks that it has every command and every effect. With -record, it saves
// the recording.
func TestRecord(t *testing.T) {
	rec := record(t)
	r := replay(t, rec.data)
	for _, k := range command.Kinds() {
		if r.commands[k] < 2 && k != command.KindClusterInit {
			t.Errorf("%d commands of kind %d are in the recording", r.commands[k], k)
		}
	}
	for e := command.EffectConnOpened; e <= command.EffectDigestDiffers; e++ {
		if r.effects[e] == 0 {
			t.Errorf("no effect of kind %d is in the recording", e)
		}
	}
	t.Logf("%d entries, %d bytes, level %d", r.entries, len(rec.data), command.Level)
	if *recordTo == "" {
		return
	}
	if err := writeRecording(*recordTo, rec.data); err != nil {
		t.Fatal(err)
	}
}

// The recorded logs of the releases must still give the same digests, on every architecture. [7.1]
func TestReplay(t *testing.T) {
	testkit.Slow(t)
	for _, dir := range []string{"testdata/logs", *logsIn} {
		names, err := filepath.Glob(filepath.Join(dir, "*.log.gz"))
		if err != nil || dir != "" && dir == *logsIn && len(names) == 0 {
			t.Fatalf("no recordings in %s: %v", dir, err)
		}
		for _, name := range names {
			t.Run(strings.TrimSuffix(filepath.Base(name), ".log.gz"), func(t *testing.T) { replayFile(t, name) })
		}
	}
}

// This is the sample of TestReplay that also runs under -short.
func TestRandomLogOfTheReleasedLevelReplays(t *testing.T) {
	testkit.CheckoutOnly(t)
	for name, log := range releasedLogs {
		if log.level == command.ReleasedLevel && !strings.Contains(name, "scenarios") {
			replayFile(t, filepath.Join("testdata/logs", name))
		}
	}
}

func replayFile(t *testing.T, name string) {
	packed, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d entries", replay(t, data).entries)
}

// A replay fails if a digest differs from the recorded one.
func TestReplayFindsAChange(t *testing.T) {
	rec := &recording{data: putUint([]byte(recordingHeader), command.Level)}
	rec.add(itemBegin, 0, nil)
	b := newRecordedBroker(t, rec)
	b.connect(1, "p").do(1, &command.QueueCreate{Name: "q"})
	rec.data[len(rec.data)-1]++
	failed := false
	done := make(chan bool)
	go func() { // Fatalf ends the goroutine
		defer close(done)
		x := &failing{TB: t, failed: &failed}
		replay(x, rec.data)
	}()
	<-done
	if !failed {
		t.Error("a wrong digest was taken")
	}
}

// failing catches the expected failure.
type failing struct {
	testing.TB
	failed *bool
}

func (f *failing) Helper() {}
func (f *failing) Fatalf(format string, args ...any) {
	*f.failed = strings.Contains(fmt.Sprintf(format, args...), "the digest is")
	f.TB.(*testing.T).Log("found:", fmt.Sprintf(format, args...))
	runtime.Goexit()
}
