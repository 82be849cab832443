package oncemq

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// minRenewal is the shortest time between two calls of Config.Token for one connection.
const minRenewal = time.Second

// tokenLogin logs a client in with access tokens.
//
// A node closes a connection whose token has expired, and SASL cannot be repeated on an open one. So the client shows
// each new token on a second connection to the same node, which ends after SASL. Both name the same lease.
type tokenLogin struct {
	source   func(context.Context) (string, error)
	lease    string
	loggedIn atomic.Bool // a node has accepted one of its tokens
}

// newTokenLogin returns nil if source is nil.
func newTokenLogin(source func(context.Context) (string, error)) *tokenLogin {
	if source == nil {
		return nil
	}
	return &tokenLogin{source: source, lease: rand.Text()}
}

// get returns the current token, or nothing if t is nil.
func (t *tokenLogin) get(ctx context.Context) (auth.Password, error) {
	if t == nil {
		return "", nil
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	token, err := t.source(ctx)
	if err != nil {
		return "", fmt.Errorf("oncemq: Config.Token: %w", err)
	}
	return auth.Password(token), nil
}

func (t *tokenLogin) mechanisms(token auth.Password) []engine.SASLMechanism {
	response := auth.Bearer{Token: token, Lease: t.lease, Renews: t.loggedIn.Load()}.Encode()
	return []engine.SASLMechanism{xoauth2{t, response}}
}

// xoauth2 implements engine.SASLMechanism.
type xoauth2 struct {
	login    *tokenLogin
	response []byte
}

func (xoauth2) Name() string                    { return auth.XOAuth2 }
func (x xoauth2) Start() ([]byte, error)        { return x.response, nil }
func (x xoauth2) Answer([]byte) ([]byte, error) { return x.response, nil }
func (x xoauth2) Verify([]byte) error           { x.login.loggedIn.Store(true); return nil }

// keepRenewed shows new tokens to the node at addr until ctx ends. It asks the source whenever half of the remaining
// time has passed, because a source may return its old token until shortly before that expires.
func (d *driver) keepRenewed(ctx context.Context, addr string, shown auth.Password) {
	for !shown.Expiry().IsZero() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(minRenewal, time.Until(shown.Expiry())/2)):
		}
		// After a failure the next round tries again. At worst the node closes the connection, and the client resumes.
		if token, err := d.login.get(ctx); err == nil && token != shown && d.show(ctx, addr, token) == nil {
			shown = token
		}
	}
}

// show logs in to a node, and hangs up.
func (d *driver) show(ctx context.Context, addr string, token auth.Password) error {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	conn, err := d.dial(ctx, addr)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { hangUp(conn) })
	return exchangeSASL(conn, engine.NewSASLClient(engine.SASLClientConfig{Mechanisms: d.login.mechanisms(token)}))
}

func exchangeSASL(conn net.Conn, sasl *engine.SASLClient) error {
	buf := make([]byte, 8<<10) // twice the largest SASL frame that a client accepts
	for have := 0; !sasl.Done(); {
		if out := sasl.TakeOutput(nil); len(out) > 0 {
			if _, err := conn.Write(out); err != nil {
				return err
			}
		}
		n, broken := conn.Read(buf[have:])
		used, refused := sasl.Input(buf[:have+n])
		if err := errors.Join(refused, broken); err != nil && !sasl.Done() {
			return err
		}
		have = copy(buf, buf[used:have+n])
	}
	return nil
}
