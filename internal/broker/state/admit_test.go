package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// waysIn lists every way for the message "m", which has a last-value key, to enter the existing queue "q".
// Those that need a source use the queue "from".
var waysIn = map[string]func(p *peer){
	"send":    func(p *peer) { p.trySend("q", note("m")) },
	"publish": func(p *peer) { p.do(1, &command.Publish{Address: "q", Message: []byte(note("m"))}) },
	"commit":  func(p *peer) { p.commit(command.Commit{Sends: []command.TxSend{send("q", note("m"))}}) },
	"prepared commit": func(p *peer) {
		p.prepare("x", command.Commit{Sends: []command.TxSend{send("q", note("m"))}})
		p.branch(command.BranchCommit, "x")
	},
	"move": func(p *peer) {
		p.send("from", note("m"))
		p.do(1, p.move("from", "q", false, nil))
	},
	"copy": func(p *peer) {
		p.send("from", note("m"))
		p.do(1, p.move("from", "q", true, nil))
	},
	"rejection": func(p *peer) {
		p.policy("from", text(command.DeadLetterAddress, "q"))
		p.send("from", note("m"))
		p.receiver(1, "from", 0)
		p.settleNext(1, rejection)
	},
	"eviction": func(p *peer) {
		p.policy("from", number(command.MaxMessages, 1), number(command.WhenFull, command.FullDeadLetter),
			text(command.DeadLetterAddress, "q"))
		p.send("from", note("m"), note("next"))
		p.tick(0)
	},
	"expiry": func(p *peer) {
		p.policy("from", text(command.ExpiryAddress, "q"))
		p.send("from", string(withTTL([]byte(note("m")), 4, 1)))
		p.tick(1)
	},
}

func TestEveryWayInFollowsTheQueuesRules(t *testing.T) {
	one := number(command.MaxMessages, 1)
	for way, bring := range waysIn {
		start := func(t *testing.T, policy ...command.PolicyValue) *peer {
			b := newBroker(t)
			b.queues("q", "from")
			b.policy("q", policy...)
			return b.connect(1, "p")
		}
		for rule, policy := range map[string][]command.PolicyValue{
			"last value at the limit": {one, text(command.LastValueKey, "colour")},
			"ring":                    {one, number(command.WhenFull, command.FullRing)},
		} {
			t.Run(way+"/"+rule, func(t *testing.T) {
				p := start(t, policy...)
				p.send("q", note("old"))
				bring(p)
				p.wantContents("q", "m")
			})
		}
		for _, ttl := range []command.Setting{command.DefaultTTL, command.MaxTTL} {
			t.Run(way+"/"+ttl.Info().Name, func(t *testing.T) {
				p := start(t, number(ttl, 100))
				bring(p)
				p.tick(99)
				p.wantContents("q", "m")
				p.tick(1)
				p.wantDepth("q", 0, 0)
			})
		}
		t.Run(way+"/refuse", func(t *testing.T) {
			p := start(t, one)
			p.send("q", note("old"))
			bring(p)
			p.wantContents("q", "old")
			switch way {
			case "move", "copy":
				if e := p.one(command.EffectQueue); !e.Pending || removedBy(e) != 0 {
					t.Errorf("the answer does not say that the queue is full: %+v", e)
				}
				p.wantContents("from", "m")
			case "rejection", "eviction", "expiry":
				p.wantContents("DLQ.from", "m")
			}
		})
	}
}

func TestLimitsApplyToTheSendThatCreatesTheAddress(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.MaxMessages, 1))
	b.policy("t.*", number(command.MaxMessages, 1))
	p := b.connect(1, "p")
	create := command.TxSend{Address: "q", Create: true, Message: []byte(note("a"))}
	e := p.commit(command.Commit{Sends: []command.TxSend{create, create}})
	wantOutcome(t, e, command.TxRolledBack, command.ReasonLimit)

	p.attach(wildcard(1, "t.*"), 0)
	for i, topic := range []string{"t.a", "t.b"} {
		b.do(1, &command.Send{Conn: p.id, Address: topic, Routing: command.Multicast, Create: true, Message: create.Message})
		if refused := b.one(command.EffectSent).Refusal; (refused != nil) != (i == 1) {
			t.Errorf("%s: %+v", topic, refused)
		}
	}
}

func TestRetryQueueExpiresBackToTheWorkQueue(t *testing.T) {
	for _, retry := range []string{"retry", "DLQ.work"} {
		b := newBroker(t)
		b.policy("work", text(command.DeadLetterAddress, retry))
		b.policy(retry, text(command.ExpiryAddress, "work"), number(command.DefaultTTL, 500))
		p := b.connect(1, "p")
		p.receiver(1, "work", 0)
		p.send("work", note("m"))
		for range maxHops + 2 {
			p.settleNext(1, rejection)
			b.wantContents(retry, "m")
			b.tick(500)
		}
		b.wantContents("work", "m")
	}
}

// runUntilIdle lets time pass until no timer is left, and returns the number of messages in all queues.
func (b *testBroker) runUntilIdle() (messages uint64) {
	b.Helper()
	b.tick(0)
	for i := 0; b.m.store.nextExpiry() != Never; i++ {
		if i > 2*maxHops {
			b.Fatal("messages keep moving")
		}
		b.tick(100)
	}
	for _, q := range b.m.Queues() {
		messages += q.Depth
	}
	return messages
}

func TestLoopsOfAutomaticMovesComeToRest(t *testing.T) {
	for _, names := range [][]string{{"a", "b"}, {"a", "DLQ.a"}, {"DLQ.a", "DLQ.b"}, strings.Fields("a b c d e f g")} {
		for _, evicts := range []bool{false, true} {
			if evicts && isDeadLetterName(names[0]) {
				continue
			}
			t.Run(fmt.Sprint(names, evicts), func(t *testing.T) {
				b := newBroker(t)
				b.noTwin = len(names) > 2
				for i, name := range names {
					next := names[(i+1)%len(names)]
					if evicts {
						b.policy(name, number(command.MaxMessages, 1), number(command.WhenFull, command.FullDeadLetter),
							text(command.DeadLetterAddress, next))
					} else {
						b.policy(name, text(command.ExpiryAddress, next), number(command.MaxTTL, 100))
					}
				}
				b.queues(names[0])
				b.connect(1, "p").send(names[0], slices.Repeat([]string{note("m")}, 8)...)
				if n := b.runUntilIdle(); n != 8 {
					t.Errorf("%d of 8 messages are left", n)
				}
			})
		}
	}
}

func TestQueueThatIsItsOwnExpiryAddressKeepsExpiredMessages(t *testing.T) {
	b := newBroker(t)
	b.policy("#", text(command.ExpiryAddress, "expired"), number(command.MaxTTL, 100))
	b.queues("q")
	b.connect(1, "p").send("q", note("m"))
	b.runUntilIdle()
	b.wantContents("expired", "m")
}

func TestExpiryAddressThatIsATopicLosesNothing(t *testing.T) {
	b := newBroker(t)
	b.policy("q", text(command.ExpiryAddress, "t"), number(command.MaxTTL, 100))
	b.do(1, &command.QueueCreate{Name: "q"}, &command.QueueCreate{Name: "t", Routing: command.Multicast})
	b.connect(1, "p").send("q", note("m"))
	b.runUntilIdle()
	b.wantContents("DLQ.q", "m")
}

func TestDeadLetterModeRefusesWhereItCannotEvict(t *testing.T) {
	for _, name := range []string{"q", "DLQ.q"} {
		b := newBroker(t)
		b.policy(name, number(command.MaxMessages, 1), number(command.WhenFull, command.FullDeadLetter),
			text(command.DeadLetterAddress, "q"))
		b.queues(name)
		p := b.connect(1, "p")
		p.send(name, note("a"))
		p.refused(name, note("b"))
	}
}

func TestBrokerCreatesNoQueueThatClientsCannotAttachTo(t *testing.T) {
	for _, name := range []string{"dead.*", "#", "queue://dead", "jms.queue.dead"} {
		b := newBrokerAt(t, command.Level2)
		b.policy("q", text(command.DeadLetterAddress, name))
		b.finalize()
		p := b.connect(1, "p")
		p.receiver(1, "q", 0)
		p.send("q", note("m"))
		p.settleNext(1, rejection)
		b.wantContents("DLQ.q", "m")
		for _, setting := range []command.Setting{command.DeadLetterAddress, command.ExpiryAddress} {
			b.do(1, &command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{text(setting, name)}})
			if b.one(command.EffectPolicy).Refusal == nil {
				t.Errorf("%s=%s was accepted", setting.Info().Name, name)
			}
		}
	}
}

// keyed returns a message whose property "colour" is the given encoded value.
func keyed(text string, value ...byte) string {
	pairs := append(text8("colour"), value...)
	return string(section(sectionApplication, wrapMap(pairs, 2)...)) + plainNote(text)
}

func lastValueQueue(t *testing.T, limits ...command.PolicyValue) *peer {
	b := newBroker(t)
	b.policy("q", append(limits, text(command.LastValueKey, "colour"))...)
	p := b.connect(1, "p")
	p.receiver(1, "q", 0)
	return p
}

func TestLastValueKeysAreComparedByValue(t *testing.T) {
	p := lastValueQueue(t)
	p.send("q", keyed("null1", 0x40), keyed("null2", 0x40),
		keyed("x", 0xa1, 1, 'k'), keyed("x", 0xb1, 0, 0, 0, 1, 'k'), keyed("text", 0xa3, 1, 'k'),
		keyed("binary", 0xa0, 1, 'k'),
		keyed("x", 0x54, 7), keyed("x", 0x71, 0, 0, 0, 7), keyed("seven", 0x53, 7), keyed("x", 0x43), keyed("zero", 0x55, 0),
		keyed("x", 0x51, 0xff), keyed("minus", 0x61, 0xff, 0xff), keyed("255", 0x50, 0xff),
		keyed("x", 0x41), keyed("true", 0x56, 1), keyed("false", 0x42))
	p.wantContents("q", "null1 null2 text binary seven zero minus 255 true false")
}

func TestReplacementNeedsCapacityOnlyForTheDifference(t *testing.T) {
	p := lastValueQueue(t, number(command.MaxMessages, 1), number(command.MaxBytes, uint64(len(note("22")))))
	tx := []command.TxSend{send("q", note("a")), send("q", note("b")), send("q", note("1"))}
	wantOutcome(t, p.commit(command.Commit{Sends: tx}), command.TxCommitted, "")
	p.send("q", note("22"), note("33"))
	p.refused("q", note("444"))
	p.wantContents("q", "33")

	p = lastValueQueue(t, number(command.MaxMessages, 1))
	p.send("q", note("a"))
	p.refused("q", delayed(hour, note("b"))) // it replaces nothing until it is due
}

func TestRetriedDeadLetterDoesNotOvertakeANewerValue(t *testing.T) {
	p := lastValueQueue(t)
	for _, text := range []string{"1", "2"} {
		p.send("q", note(text))
		p.settleNext(1, rejection)
	}
	p.do(1, p.move("DLQ.q", "q", true, nil))
	p.wantContents("q", "2")
	first := p.move("DLQ.q", "q", true, nil)
	first.Positions = first.Positions[:1]
	p.do(1, first)
	p.wantContents("q", "2")
	p.send("q", note("3"))
	p.do(1, p.move("DLQ.q", "q", false, nil))
	p.wantContents("q", "3")
	p.wantContents("DLQ.q", "")
}

func TestRetryKeepsTheNewerValueOfARecreatedQueue(t *testing.T) {
	p := lastValueQueue(t)
	p.send("q", note("1"), note("2"))
	p.queues("away")
	p.do(1, p.move("q", "away", false, nil))
	p.do(1, &command.QueueDelete{Name: "q"}, &command.QueueCreate{Name: "q"})
	p.send("q", note("3"))
	p.do(1, p.move("q", "away", false, nil))
	p.do(1, p.move("away", "q", false, nil))
	p.wantContents("q", "3")
}

func TestMessageThatExpiresWhileDelayedReplacesNothing(t *testing.T) {
	p := lastValueQueue(t)
	p.policy("q", text(command.ExpiryAddress, "x"), number(command.DefaultTTL, 100), text(command.LastValueKey, "colour"))
	p.send("q", string(withTTL([]byte(note("a")), 4, hour)), delayed(hour, note("b")))
	p.tick(100)
	p.wantContents("q", "a")
}

// After the clock was set, a restarted node must not choose again between a message's delay and its absolute
// expiry time.
func TestSetTimeLeavesADelayedMessagesTimerAlone(t *testing.T) {
	b := newBroker(t)
	b.queues("q")
	expiry := append(slices.Repeat([]byte{0x40}, 8), 0x83)
	for shift := 56; shift >= 0; shift -= 8 {
		expiry = append(expiry, byte((b.wall+2*hour)>>shift))
	}
	properties := section(sectionProperties, append([]byte{0xc0, byte(len(expiry) + 1), 9}, expiry...)...)
	b.connect(1, "p").send("q", delayed(hour, string(properties)+plainNote("m")))
	b.wall += 3 * hour / 2
	b.entryAt(b.m.cluster.wall.now, &command.SetTime{Wall: b.wall})
	b.tick(hour)
	b.wantDepth("q", 0, 0)
}

// entryAt applies a command at a wall-clock time other than b.wall.
func (b *testBroker) entryAt(wall int64, c command.Command) {
	b.Helper()
	wall, b.wall = b.wall, wall
	b.do(1, c)
	b.wall = wall
}

func TestImportStoresDuplicatesFromLevel3On(t *testing.T) {
	mark := append(appendSymbol(nil, command.RestoreAnnotation), 0x41)
	restored := send("q", string(section(sectionDelivery, wrapMap(mark, 2)...))+string(once("1")))
	for level, want := range map[uint32]uint64{command.Level2: 1, command.Level3: 3} {
		b := newBrokerAt(t, level)
		b.queues("q")
		p := b.connect(1, "p")
		p.commit(command.Commit{Sends: []command.TxSend{restored, restored}})
		p.commit(command.Commit{Sends: []command.TxSend{restored}})
		p.sendOnce("q", "1") // the import has stored the ID
		b.wantDepth("q", want, 0)
	}
}
