package auth

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/xdg-go/scram"

	"github.com/oncemq/oncemq/internal/broker/command"
)

const plus = "-PLUS"

// The mechanisms, by their registered names.
const (
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	// The PLUS mechanisms use channel binding. Their proof is valid only for this TLS connection, so a man in
	// the middle cannot relay it.
	ScramSHA256Plus = ScramSHA256 + plus
	ScramSHA512Plus = ScramSHA512 + plus

	Plain    = "PLAIN"
	External = "EXTERNAL"
)

// The errors of a failed exchange.
var (
	// ErrDenied means that authentication failed. The details that accompany it are for the log, not for the
	// peer.
	ErrDenied = errors.New("oncemq: not authenticated")
	// ErrPreviousPassword means that the client has proved the password that the current one replaced. It wraps
	// ErrDenied.
	ErrPreviousPassword = denied("the client still uses the user's previous password")
	// ErrLater means that the node cannot check credentials now. The client may succeed later, or on another
	// node.
	ErrLater = errors.New("oncemq: authentication is temporarily unavailable")
)

func denied(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDenied, fmt.Sprintf(format, args...))
}

func later(err error) error { return fmt.Errorf("%w: %w", ErrLater, err) }

// hashes maps each SCRAM mechanism to its hash function.
var hashes = map[string]scram.HashGeneratorFcn{
	ScramSHA256: scram.SHA256, ScramSHA512: scram.SHA512, ScramSHA256Plus: scram.SHA256, ScramSHA512Plus: scram.SHA512,
}

// exporter returns the tls-exporter channel binding (RFC 9266) for the given keying material.
func exporter(binding []byte) scram.ChannelBinding {
	return scram.ChannelBinding{Type: scram.ChannelBindingTLSExporter, Data: binding}
}

// ScramServer is the server's side of one SCRAM exchange. It is not safe for concurrent use.
type ScramServer struct {
	conv *scram.ServerConversation
	user User
	err  error // error from looking up the user
	// previous follows the same exchange with the keys of the previous password. It answers only if that is retained.
	previous *scram.ServerConversation
}

// NewScramServer starts an exchange with the given mechanism. find is called once, during the first Step.
//
// binding is the 32 bytes that the connection's TLS layer exports (RFC 9266), or empty without TLS. If it is
// set, the caller must have offered the PLUS mechanisms. A client that supports them and claims that they were
// not offered is refused, because a man in the middle must have removed them.
func NewScramServer(mechanism string, binding []byte, find Find) (*ScramServer, error) {
	s := &ScramServer{}
	nonce := rand.Text()
	var err error
	s.conv, err = newConversation(mechanism, binding, nonce, func(raw string) (scram.StoredCredentials, error) {
		name, err := Name(raw)
		if err != nil {
			return scram.StoredCredentials{}, err
		}
		if s.user, s.err = find(name); s.err != nil {
			return scram.StoredCredentials{}, s.err
		}
		return credentials(mechanism, &s.user.Keys), nil
	})
	if err != nil {
		return nil, err
	}
	s.previous, err = newConversation(mechanism, binding, nonce, func(string) (scram.StoredCredentials, error) {
		return credentials(mechanism, new(previousOf(s.user.Keys))), nil
	})
	return s, err
}

func newConversation(
	mechanism string, binding []byte, nonce string, lookUp scram.CredentialLookup,
) (*scram.ServerConversation, error) {
	hash := hashes[mechanism]
	if hash == nil {
		return nil, fmt.Errorf("oncemq: %q is not a SCRAM mechanism", mechanism)
	}
	server, err := hash.NewServer(lookUp)
	if err != nil {
		return nil, fmt.Errorf("oncemq: %s: %w", mechanism, err)
	}
	server = server.WithNonceGenerator(func() string { return nonce })
	switch bound := strings.HasSuffix(mechanism, plus); {
	case bound && len(binding) == 0:
		return nil, fmt.Errorf("oncemq: %s without TLS", mechanism)
	case bound:
		return server.NewConversationWithChannelBindingRequired(exporter(binding)), nil
	case len(binding) > 0:
		return server.NewConversationWithChannelBinding(exporter(binding)), nil
	}
	return server.NewConversation(), nil
}

func credentials(mechanism string, k *command.ScramKeys) scram.StoredCredentials {
	c := scram.StoredCredentials{KeyFactors: factors(k), StoredKey: k.Stored256[:], ServerKey: k.Server256[:]}
	if strings.HasPrefix(mechanism, ScramSHA512) {
		c.StoredKey, c.ServerKey = k.Stored512[:], k.Server512[:]
	}
	return c
}

// Step processes the client's message. It returns a challenge, or, if done is true, the data to send with the
// successful outcome. The errors are ErrDenied and ErrLater. They end the exchange, and the client must learn
// nothing but the outcome.
func (s *ScramServer) Step(message []byte) (answer []byte, done bool, err error) {
	text, err := s.conv.Step(string(message))
	previousText, _ := s.previous.Step(string(message)) // Valid has the result
	proved := CurrentPassword(&s.user.Keys)
	if s.previous.Valid() && s.user.Keys.Retains() {
		s.conv, text, err = s.previous, previousText, nil
		proved = PreviousPassword(&s.user.Keys)
	}
	switch {
	case s.err != nil:
		return nil, true, later(s.err)
	case err != nil && s.previous.Valid():
		return nil, true, ErrPreviousPassword
	case err != nil && errors.Is(err, ErrName):
		return nil, true, fmt.Errorf("%w: %w", ErrDenied, err)
	case err != nil:
		// The library's error may repeat what the peer sent, so drop it.
		return nil, true, denied("the SCRAM exchange failed: a malformed message or a wrong password")
	case !s.conv.Done():
		return []byte(text), false, nil
	case !s.conv.Valid() || !s.user.Exists:
		return nil, true, denied("wrong password")
	}
	if z := s.conv.AuthzID(); z != "" {
		if name, err := Name(z); err != nil || name != s.user.Name {
			return nil, true, denied("the client asked to act as another user")
		}
	}
	s.user.Proved = proved
	return []byte(text), true, nil
}

// User returns the user that the client named in the first Step. That user is authenticated only after Step has
// returned done without an error.
func (s *ScramServer) User() User { return s.user }

// maxIterations limits the work that a server may demand of a client.
const maxIterations = 1_000_000

// ErrServer means that the server failed a client's exchange: it asked for unsafe parameters, or could not
// prove that it knows the password.
var ErrServer = errors.New("oncemq: the server failed the SCRAM exchange")

// Scram holds a user's name and password for the client's side of SCRAM. It runs PBKDF2 only once for each
// salt, and is safe for concurrent use.
type Scram struct {
	mechanism string
	client    *scram.Client
}

// NewScram normalizes the credentials for mechanism, which is ScramSHA256 or ScramSHA512. Errors wrap ErrName
// or ErrPassword.
func NewScram(mechanism, user string, p Password) (*Scram, error) {
	hash := hashes[mechanism]
	if hash == nil {
		return nil, fmt.Errorf("oncemq: %q is not a SCRAM mechanism", mechanism)
	}
	name, err := Name(user)
	if err != nil {
		return nil, err
	}
	text, err := p.prepare()
	if err != nil {
		return nil, err
	}
	client, err := hash.NewClientUnprepped(name, text, "")
	if err != nil {
		return nil, fmt.Errorf("oncemq: %s: %w", mechanism, err)
	}
	return &Scram{mechanism: mechanism, client: client.WithMinIterations(4096)}, nil
}

// Begin starts an exchange without channel binding. binding is as for NewScramServer. If it is set, the client
// tells the server that it supports binding, so that a server that offered it can detect a downgrade.
func (s *Scram) Begin(binding []byte) *ScramClient {
	if len(binding) > 0 {
		return &ScramClient{mechanism: s.mechanism, conv: s.client.NewConversationAdvertisingChannelBinding()}
	}
	return &ScramClient{mechanism: s.mechanism, conv: s.client.NewConversation()}
}

// BeginBound starts an exchange of the PLUS mechanism, bound to the TLS connection.
func (s *Scram) BeginBound(binding []byte) *ScramClient {
	return &ScramClient{mechanism: s.mechanism + plus, conv: s.client.NewConversationWithChannelBinding(exporter(binding))}
}

// ScramClient is the client's side of one exchange. It is not safe for concurrent use.
type ScramClient struct {
	mechanism string
	conv      *scram.ClientConversation
}

// Name returns the name of the mechanism.
func (c *ScramClient) Name() string { return c.mechanism }

// Start returns the initial response.
func (c *ScramClient) Start() ([]byte, error) { return c.step(nil) }

// Answer responds to a challenge. That is the server's salt or, with some servers, their proof ahead of the
// outcome. Errors wrap ErrServer.
func (c *ScramClient) Answer(challenge []byte) ([]byte, error) {
	if n := iterations(string(challenge)); n > maxIterations {
		return nil, fmt.Errorf("%w: it asks for %d iterations; at most %d are safe", ErrServer, n, maxIterations)
	}
	return c.step(challenge)
}

// Verify checks the data that came with a successful outcome. It returns ErrServer unless the server has proved
// that it knows the password.
func (c *ScramClient) Verify(additional []byte) error {
	if c.conv.Valid() && len(additional) == 0 {
		return nil // the proof came in a challenge
	}
	if _, err := c.step(additional); err != nil {
		return err
	}
	if !c.conv.Valid() {
		return fmt.Errorf("%w: it has not proved that it knows the password", ErrServer)
	}
	return nil
}

func (c *ScramClient) step(message []byte) ([]byte, error) {
	text, err := c.conv.Step(string(message))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrServer, err)
	}
	return []byte(text), nil
}
