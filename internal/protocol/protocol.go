package protocol

import (
	"context"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// Protocol is a wire protocol that a node serves. It is safe for concurrent use.
type Protocol interface {
	// Speaks returns the value by which package sniff identifies the first bytes of this protocol's clients.
	Speaks() sniff.Protocol
	// MaxRequest returns the size in bytes of the largest unit that must be read whole, both during the
	// handshake and after it. The server closes a connection that needs more.
	MaxRequest() (handshake, open int)
	// Handshake starts the handshake of a new connection.
	Handshake(ctx context.Context, login Login) Handshake
}

// Framed is a Protocol whose WebSocket clients expect one frame in each message, and may send text messages.
type Framed interface {
	Protocol
	// Subprotocols returns its WebSocket subprotocols, the preferred one first. "" takes clients that offer none.
	Subprotocols() []string
	// FrameSize returns the size in bytes of the first frame in some output, which consists of whole frames.
	FrameSize(output []byte) int
}

// Handshake takes one connection from its first byte to its login. One goroutine owns it.
type Handshake interface {
	// Step handles input that has not been consumed yet. It may block in calls on the Login. ctx ends when the
	// time allowed for the login is over.
	Step(ctx context.Context, input []byte) Step
	// Codec creates the connection's codec after LoggedIn. Its input begins with what the handshake has not consumed.
	Codec(c *gateway.Conn) gateway.Codec
}

// Dismisser is a Handshake whose client does not notice a closed socket while it waits for an answer.
type Dismisser interface {
	// Dismiss is called in place of Codec if the node can no longer serve the client. It returns the last bytes to write.
	Dismiss() []byte
}

// Step is the result of Handshake.Step. The server writes Output, and then acts on Status.
type Step struct {
	Consumed int
	Output   []byte
	Status   Status
	// Fault, with Failed, describes the client's violation of the protocol. The server logs it.
	Fault error
	// Wait, if not zero, restarts the time allowed for the login with this length. It is for protocols whose clients
	// keep a connection alive before they log in.
	Wait time.Duration
}

// Status determines how a handshake continues.
type Status uint8

const (
	// NeedInput asks for the next step when more bytes have arrived.
	NeedInput Status = iota
	// Continue asks for the next step at once.
	Continue
	// LoggedIn ends the handshake. It counts as Failed unless the Login has authenticated the client.
	LoggedIn
	// Failed closes the connection, after the client has had time to read the output.
	Failed
)

// ErrMethod is wrapped by a Login's refusal of a method that the connection does not permit. Its text holds no secret,
// and tells the operator what to change, so an adapter should pass it on to the client. It wraps auth.ErrDenied.
var ErrMethod = fmt.Errorf("%w: this way to log in is not permitted on this connection", auth.ErrDenied)

// Login authenticates one client. It applies the node's rules for each method, locks out password guessers, and limits
// the CPU spent on passwords. A successful call sets the connection's user, which a protocol cannot set in any other
// way.
//
// An error wraps auth.ErrDenied if the credentials are wrong, or auth.ErrLater if the client should try again or try
// another node (C16).
type Login interface {
	// Methods returns the methods that this client may use. The others are denied.
	Methods() Methods
	// Socket describes the client's connection.
	Socket() Socket
	// Started reports that the client has begun to log in. When connections are scarce, silent ones are closed first.
	Started()
	// Anonymous admits the client without a name.
	Anonymous() error
	// Password checks a password that came in clear.
	Password(ctx context.Context, c Credentials) error
	// Digest checks a proof that was made from MD5(name:password). matches gets that hash, and must take constant time.
	// Only users for whom digest login is enabled can pass.
	Digest(ctx context.Context, name string, matches func(key [16]byte) bool) error
	// Scram takes the client's next message of a SCRAM exchange, and returns the answer. Errors end the exchange.
	Scram(ctx context.Context, mechanism string, message []byte) (answer []byte, done bool, err error)
	// Certificate admits a user that the client's TLS certificate names. name, which may be empty, chooses among them.
	Certificate(ctx context.Context, name string) error
	// Audit logs and counts the result of the login. mechanism is the protocol's name for the method, or empty.
	Audit(mechanism string, err error)
}

// TokenLogin is a Login that also takes an access token by itself. A protocol without a mechanism for that passes a
// token to Password, like any password.
type TokenLogin interface {
	// Token checks an access token. Its errors are those of Login.
	Token(ctx context.Context, b auth.Bearer) error
}

// Methods lists the ways in which a client may log in.
type Methods struct {
	Anonymous, Password, Certificate, Digest bool
	// Scram permits SCRAM, and ScramPlus its variants that are bound to the TLS channel.
	Scram, ScramPlus bool
	// Token permits an access token. The Login is then a TokenLogin.
	Token bool
}

// Credentials are the arguments of Login.Password.
type Credentials struct {
	Name, Password string
	// ActAs is the user that the client asks to act as. It must be empty or equal to Name.
	ActAs string
}
