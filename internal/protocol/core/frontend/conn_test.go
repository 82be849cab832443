package frontend

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestSilenceEndsTheConnectionAfterItsTTL(t *testing.T) {
	r := newRig(t)
	short, endless := r.session(core.Newest, autoAck).c, r.session(core.Newest, autoAck).c
	for range 3 {
		_, err := ask[*core.Ping](short.channel(core.ChannelPing), &core.Ping{TTL: 3000})
		r.ok(err)
		r.Wait(2 * time.Second)
	}
	r.Wait(2 * time.Second)
	if !errors.Is(short.exchange(), gatewaytest.ErrClosed) {
		t.Error("a silent client is still connected")
	}
	r.Wait(2 * defaultTTL)
	r.ok(endless.exchange())
}

func TestBadPacketsCloseOnlyTheirConnection(t *testing.T) {
	r := newRig(t)
	frame := func(channel int64, p core.Packet) []byte {
		return (&core.Codec{Version: core.Newest}).Append(nil, channel, p)
	}
	unknown, short := frame(10, &core.Start{}), frame(10, &core.Start{})
	unknown[4], short[4] = 99, byte(core.TypeAck)
	bystander := r.session(core.Newest, autoAck)
	for name, bytes := range map[string][]byte{
		"unknown type": unknown, "missing fields": short, "huge length": {0x7f, 0xff, 0xff, 0xff},
		"negative length": {0xff, 0xff, 0xff, 0xff}, "cluster channel": frame(2, &core.Ping{}),
		"server's packet": frame(10, &core.OK{}), "session packet on channel 1": frame(1, &core.Start{}),
		"broker joins": frame(0, &core.SubscribeTopology{Cluster: true, Version: core.Newest}),
	} {
		c := r.session(core.Newest, autoAck).c
		c.out = bytes
		if !errors.Is(c.exchange(), gatewaytest.ErrClosed) || len(c.wire.Logged()) != 1 {
			t.Errorf("%s: closed: %v, logged: %q", name, c.closed, c.wire.Logged())
		}
	}
	r.ok(bystander.send("q", "1", true))
}

func TestClosedSessionRefusesCallsAndIgnoresTheRest(t *testing.T) {
	r := newRig(t)
	s := r.session(core.Newest, transacted)
	r.ok(errors.Join(s.close(), s.tell(&core.ConsumerCredit{Credits: 1})))
	r.expectSilence(s.drain())
	r.fails(s.commit(), core.CodeClosed)
}

func TestSessionsAreLimited(t *testing.T) {
	r := newRig(t)
	c := r.connect(core.VersionHornetQ)
	for i := range int64(maxSessions) {
		c.channel(core.ChannelControl).post(&core.CreateSession{Channel: core.FirstSessionChannel + i})
	}
	c.channel(core.ChannelControl).drain()
	for _, channel := range []int64{core.FirstSessionChannel, core.FirstSessionChannel + maxSessions} {
		_, err := c.open(core.CreateSession{Channel: channel})
		r.fails(err, core.CodeIllegalState)
	}
}

func TestClientThatDoesNotReadIsNotRead(t *testing.T) {
	r := newRig(t)
	c := r.session(core.Newest, autoAck).c
	c.wire.Stick()
	for range 4 * maxUnread / 20 {
		c.channel(core.ChannelPing).post(&core.Ping{TTL: -1})
	}
	r.ok(c.exchange())
	if c.wire.Unread() < maxUnread {
		t.Errorf("only %d bytes are unread", c.wire.Unread())
	}
}

// fakeLogin admits alice with the password "right".
type fakeLogin struct{ protocol.Login }

func (fakeLogin) Methods() protocol.Methods { return protocol.Methods{Password: true} }
func (fakeLogin) Socket() protocol.Socket   { return protocol.Socket{} }
func (fakeLogin) Started()                  {}
func (fakeLogin) Audit(string, error)       {}
func (fakeLogin) Anonymous() error          { return auth.ErrDenied }

func (fakeLogin) Password(_ context.Context, c protocol.Credentials) error {
	switch c.Password {
	case "right":
		return nil
	case "later":
		return auth.ErrLater
	}
	return fmt.Errorf("%w: there is no such user", auth.ErrDenied)
}

// shake runs a handshake over a client's first packets, and returns it with its last step and the input that it left.
func shake(v core.Version, passwords ...string) (h protocol.Handshake, step protocol.Step, rest []byte) {
	c := newClient(nil, v)
	for _, password := range passwords {
		c.channel(core.ChannelControl).post(&core.CreateSession{Channel: 10, Version: v, User: "alice", Password: password})
	}
	h = newProtocol(threeNodes()).Handshake(context.Background(), fakeLogin{})
	for rest, step.Status = c.out, protocol.Continue; step.Status == protocol.Continue && len(rest) > 0; {
		step = h.Step(context.Background(), rest)
		rest = rest[step.Consumed:]
	}
	return h, step, rest
}

func TestLoginIsRefusedWithTheRightCode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		version   core.Version
		passwords []string
		code      core.Code
		status    protocol.Status
	}{
		"wrong password": {core.Newest, []string{"wrong"}, core.CodeSecurity, protocol.Continue},
		"guesser":        {core.Newest, []string{"a", "b", "c", "right"}, core.CodeSecurity, protocol.Failed},
		"no majority":    {core.Newest, []string{"later", "later", "later"}, core.CodeTryLater, protocol.Continue},
		"Artemis 1":      {128, []string{"right"}, core.CodeVersion, protocol.Continue},
	} {
		_, step, _ := shake(c.version, c.passwords...)
		f, _, _ := core.ParseFrame(step.Output, maxFrame)
		p, _ := (&core.Codec{Version: core.Newest}).Decode(f)
		if e, ok := p.(*core.Exception); !ok || e.Code != c.code || step.Status != c.status ||
			strings.Contains(e.Text, "no such user") {
			t.Errorf("%s: got %+v and status %d", name, p, step.Status)
		}
	}
}

func TestFactoryWithoutASessionMayWaitButNotSendMuch(t *testing.T) {
	t.Parallel()
	h, step, _ := shake(core.Newest)
	if step.Wait != maxLoginWait {
		t.Errorf("a client that pings may wait for %v", step.Wait)
	}
	if step = h.Step(context.Background(), []byte{0, 1, 0x20, 1}); step.Status != protocol.Failed || step.Fault == nil {
		t.Errorf("a frame above the 72 KiB that the largest token needs gave %+v", step)
	}
}

func TestEverySessionNeedsTheCredentialsOfTheLogin(t *testing.T) {
	t.Parallel()
	h, step, rest := shake(core.Newest, "wrong", "right")
	if step.Status != protocol.LoggedIn {
		t.Fatalf("the login ended with %+v", step)
	}
	r := &rig{Broker: gatewaytest.NewBroker(t, h.Codec), t: t}
	c := newClient(r.Connect(gateway.Anonymous), core.Newest)
	c.out = rest
	_, err := reply[*core.SessionCreated](c.channel(core.ChannelControl))
	r.ok(err)
	c.channel(core.FirstSessionChannel)
	for _, p := range []core.CreateSession{{User: "alice", Password: "wrong"}, {User: "bob", Password: "right"}, {}} {
		_, err = c.open(p)
		r.fails(err, core.CodeSecurity)
	}
	_, err = c.open(core.CreateSession{User: "alice", Password: "right"})
	r.ok(err)
}
