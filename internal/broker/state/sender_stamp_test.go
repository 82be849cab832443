package state

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// forged is a message that claims to be from the user boss.
func forged() string {
	m := msgcodec.AppendProperties(nil, &msgcodec.Properties{UserID: []byte("boss")})
	m = msgcodec.AppendApplicationProperties(m, msgcodec.Map{{Key: "JMSXUserID", Value: "boss"}})
	return string(msgcodec.AppendData(m, []byte("pay")))
}

func connectSender(t *testing.T, stamping ...string) *peer {
	b := newBroker(t)
	b.queues("q", "from")
	for _, pattern := range stamping {
		b.policy(pattern, number(command.StampSender, 1))
	}
	return b.connect(1, "p")
}

// wantSender checks the first message of the queue q, and returns it.
func (p *peer) wantSender(want string) string {
	p.Helper()
	p.receiver(9, "q", 1)
	stored := p.body(p.one(command.EffectDeliver))
	sections, err := msgcodec.ParseSections([]byte(stored), msgcodec.Limits{})
	properties, _ := msgcodec.DecodeProperties(sections.Properties, msgcodec.Limits{})
	if err != nil || string(properties.UserID) != want || want != "boss" && strings.Contains(stored, "boss") {
		p.Errorf("want the sender %q in %q: %v", want, stored, err)
	}
	return stored
}

func TestEveryWayInStampsTheSender(t *testing.T) {
	for way, bring := range waysIn {
		t.Run(way, func(t *testing.T) {
			p := connectSender(t, "#")
			bring(p)
			if way == "publish" { // it names no user
				p.wantSender("")
			} else {
				p.wantSender("alice")
			}
		})
	}
}

func TestClaimedSenderDoesNotEnterAStampingQueue(t *testing.T) {
	for way, bring := range map[string]func(*peer){
		"move": func(p *peer) {
			p.send("from", forged())
			p.do(1, p.move("from", "q", false, nil))
		},
		"eviction in the entry of the send": func(p *peer) {
			p.policy("from", number(command.MaxMessages, 1), number(command.WhenFull, command.FullDeadLetter),
				text(command.DeadLetterAddress, "q"))
			p.commit(command.Commit{Sends: []command.TxSend{send("from", forged()), send("from", forged())}})
		},
	} {
		for pattern, want := range map[string]string{"q": "", "*": "alice", "other": "boss"} {
			t.Run(way+"/"+pattern, func(t *testing.T) {
				p := connectSender(t, pattern)
				bring(p)
				if stored := p.wantSender(want); !strings.HasSuffix(stored, "pay") {
					t.Errorf("the body has changed: %q", stored)
				}
			})
		}
	}
}

func TestRetriedDeadLetterKeepsItsSender(t *testing.T) {
	p := connectSender(t, "q")
	p.send("q", forged())
	p.receiver(1, "q", 0)
	p.settleNext(1, rejection)
	p.do(1, p.move("DLQ.q", "q", false, nil))
	p.wantSender("alice")
}

func TestEachUserOfAnXABranchIsTheSenderOfItsOwnMessages(t *testing.T) {
	for _, mode := range []command.PrepareMode{command.PrepareXA, command.PrepareOnePhase} {
		for at, want := range []string{"alice", command.Anonymous} {
			p := connectSender(t, "q")
			p.sendOnce("from", "known")
			// The prepare drops the duplicate, which moves the other sends.
			sends := []command.TxSend{send("from", string(once("known"))), send("from", forged()), send("from", forged())}
			sends[1+at] = send("q", forged())
			p.do(p.node, &command.Prepare{
				Commit: command.Commit{Conn: p.id, Request: p.next(), Operations: -1, Sends: sends},
				XID:    "x", Mode: mode, Joined: []command.JoinedSends{{User: command.Anonymous, Count: 1}},
			})
			p.branch(command.BranchCommit, "x")
			p.wantSender(want)
		}
	}
}

func TestFalseSenderIsReplacedByDefault(t *testing.T) { testFalseSender(t) }

func testFalseSender(t testing.TB) {
	with := func(key, value string) string {
		return string(msgcodec.AppendApplicationProperties(nil, msgcodec.Map{{Key: key, Value: value}}))
	}
	property, value := with("_AMQ_VALIDATED_USER", "boss"), with("about", "JMSXUserID")
	off := []command.PolicyValue{number(command.StampSender, 0)}
	for name, tt := range map[string]struct {
		level         uint32
		role          string
		policy        []command.PolicyValue
		message, want string
	}{
		"a false name":       {command.Level, command.RoleClient, nil, forged(), "alice"},
		"a false property":   {command.Level, command.RoleClient, nil, property, "alice"},
		"no name":            {command.Level, command.RoleClient, nil, value, ""},
		"an administrator":   {command.Level, command.RoleAdmin, nil, forged(), "boss"},
		"stamp-sender=false": {command.Level, command.RoleClient, off, forged(), "boss"},
		"level 10":           {command.Level10, command.RoleClient, nil, forged(), "boss"},
	} {
		b := newBrokerAt(t, tt.level)
		b.queues("q")
		b.policy("q", tt.policy...)
		b.do(1, &command.UserPut{Rule: command.UserNew, Name: "alice"}, &command.AccessPut{
			Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision,
			Access: command.Access{Roles: []string{tt.role}},
		})
		p := b.connect(1, "p")
		p.send("q", tt.message)
		p.receiver(9, "q", 1)
		stored := p.body(p.one(command.EffectDeliver))
		head := msgcodec.SplitHead([]byte(stored))
		if string(head.UserID()) != tt.want || (tt.want == "alice" && strings.Contains(stored, "boss")) {
			t.Fatalf("%s: want the sender %q in %q", name, tt.want, stored)
		}
	}
}
