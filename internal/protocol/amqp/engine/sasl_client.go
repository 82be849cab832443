package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// SASLMechanism is the client's side of one authentication exchange.
type SASLMechanism interface {
	// Name returns the mechanism's registered name.
	Name() string
	// Start returns the initial response, and Answer the response to a challenge.
	Start() ([]byte, error)
	Answer(challenge []byte) ([]byte, error)
	// Verify checks the additional data of a successful outcome. An error means that the server has not proved
	// its identity.
	Verify(additional []byte) error
}

// oneStepMechanism is a mechanism in which the client sends a single message.
type oneStepMechanism struct {
	name     message.Symbol
	response []byte
}

// Anonymous returns the ANONYMOUS mechanism.
func Anonymous() SASLMechanism { return &oneStepMechanism{name: "ANONYMOUS", response: []byte{}} }

// Plain returns the PLAIN mechanism (RFC 4616). It sends the password unencrypted, so use it only over TLS.
func Plain(user, password string) SASLMechanism {
	return &oneStepMechanism{name: "PLAIN", response: []byte("\x00" + user + "\x00" + password)}
}

// External returns the EXTERNAL mechanism (RFC 4422, appendix A), which relies on the client's TLS certificate.
// user may be empty; otherwise it selects one of the names in the certificate.
func External(user string) SASLMechanism {
	return &oneStepMechanism{name: "EXTERNAL", response: append([]byte{}, user...)}
}

// Name implements SASLMechanism.
func (m *oneStepMechanism) Name() string { return string(m.name) }

// Start implements SASLMechanism.
func (m *oneStepMechanism) Start() ([]byte, error) { return m.response, nil }

// Answer implements SASLMechanism. A server that ignored the initial response asks for it with an empty
// challenge.
func (m *oneStepMechanism) Answer(challenge []byte) ([]byte, error) {
	if len(challenge) > 0 {
		return nil, saslFault(&message.DecodeError{Condition: amqp.ErrCondFramingError, What: m.Name() + " has no challenge"})
	}
	return m.response, nil
}

// Verify implements SASLMechanism. These mechanisms do not authenticate the server.
func (*oneStepMechanism) Verify([]byte) error { return nil }

// ErrMechanism means that the server offers none of the client's mechanisms.
var ErrMechanism = errors.New("oncemq: the server offers no SASL mechanism that this client supports")

// SASLError is the server's refusal of a login. Only SASLCodeSysTemp is worth retrying on another node (C16).
type SASLError struct {
	// Code is the code in the sasl-outcome.
	Code amqp.SASLCode
}

// Error describes the code.
func (e *SASLError) Error() string {
	if e.Code == amqp.SASLCodeAuth {
		return "oncemq: the server refused the user, its password or its certificate (SASL code 1)"
	}
	return fmt.Sprintf("oncemq: the server refused the SASL exchange with code %d", e.Code)
}

// maxServerFrame is the largest SASL frame that a client accepts. AMQP's limit is 512 bytes, but a list of
// mechanisms can be longer.
const maxServerFrame = 4096

// maxChallenges limits the server's challenges. SCRAM needs one, or two if the server sends its proof before
// the outcome.
const maxChallenges = 3

// SASLClient is the client's side of the SASL layer, as a state machine.
type SASLClient struct {
	cfg        SASLClientConfig
	out        []byte
	header     bool // the server's protocol header has arrived
	chosen     SASLMechanism
	challenges int
	done       bool
}

// SASLClientConfig configures a SASLClient.
type SASLClientConfig struct {
	// Hostname is sent in the sasl-init.
	Hostname string
	// Mechanisms are in order of preference. The client uses the first one that the server offers, and tries no
	// other if that fails. The default is ANONYMOUS.
	Mechanisms []SASLMechanism
}

// NewSASLClient returns a client that has queued its protocol header.
func NewSASLClient(cfg SASLClientConfig) *SASLClient {
	if len(cfg.Mechanisms) == 0 {
		cfg.Mechanisms = []SASLMechanism{Anonymous()}
	}
	return &SASLClient{cfg: cfg, out: amqp.AppendProtoHeader(nil, amqp.ProtoSASL)}
}

// Input processes bytes from the server, and consumes nothing after the outcome. It returns a *SASLError if the
// server refuses the login, ErrMechanism if it offers none of our mechanisms, and an *Error if it violates the
// protocol. Other errors come from the mechanism.
func (s *SASLClient) Input(b []byte) (consumed int, err error) {
	for !s.done {
		n, err := s.read(b[consumed:])
		if err != nil {
			return len(b), err
		}
		if n == 0 {
			break
		}
		consumed += n
	}
	return consumed, nil
}

func (s *SASLClient) read(b []byte) (int, error) {
	if !s.header {
		h, err := amqp.ParseProtoHeader(b)
		if errors.Is(err, amqp.ErrShort) {
			return 0, nil
		}
		if err != nil || !h.Supported() || h.ID != amqp.ProtoSASL {
			return 0, &Error{
				Scope: ScopeConnection, cause: ErrHeader,
				AMQP: amqp.Error{Condition: amqp.ErrCondFramingError, Description: "the server does not support " +
					"SASL 1.0.0"},
			}
		}
		s.header = true
		return amqp.ProtoHeaderSize, nil
	}
	f, n, err := amqp.DecodeFrame(b, amqp.FrameLimits{MaxFrameSize: maxServerFrame})
	if errors.Is(err, amqp.ErrShort) {
		return 0, nil
	}
	if err != nil {
		return 0, saslFault(err)
	}
	switch p := f.Body.(type) {
	case *amqp.SASLMechanisms:
		if s.chosen == nil {
			return n, s.choose(p.Mechanisms)
		}
	case *amqp.SASLChallenge:
		if s.challenges++; s.chosen != nil && s.challenges <= maxChallenges {
			return n, s.answer(p.Challenge)
		}
	case *amqp.SASLOutcome:
		if p.Code != amqp.SASLCodeOK {
			return 0, &SASLError{Code: p.Code}
		}
		if s.chosen != nil {
			if err := s.chosen.Verify(p.AdditionalData); err != nil {
				return 0, err
			}
			s.done = true
			return n, nil
		}
	}
	return 0, saslFault(&message.DecodeError{
		Condition: amqp.ErrCondFramingError, What: "an unexpected " + amqp.NameOf(f.Body),
	})
}

// choose picks a mechanism from the server's offer and sends the sasl-init. It never falls back to a mechanism
// that is not configured, such as ANONYMOUS.
func (s *SASLClient) choose(offered []message.Symbol) error {
	// An OncemQ port that is not meant for this client reports that in its offer. Another address in the list
	// may be right. An anonymous client continues, because the Close that follows explains more.
	for _, name := range offered {
		if kind, ok := strings.CutPrefix(string(name), "WRONG-PORT-"); ok && s.cfg.Mechanisms[0].Name() != "ANONYMOUS" {
			return fmt.Errorf("oncemq: wrong port or URL scheme: the server describes this port as %q",
				strings.ToLower(kind))
		}
	}
	for _, m := range s.cfg.Mechanisms {
		name := message.Symbol(m.Name())
		if !slices.Contains(offered, name) {
			continue
		}
		response, err := m.Start()
		if err != nil {
			return err
		}
		s.chosen = m
		s.out = amqp.AppendFrame(s.out, 0, &amqp.SASLInit{Mechanism: name, InitialResponse: response, Hostname: s.cfg.Hostname}, nil)
		return nil
	}
	return fmt.Errorf("%w: it offers %q", ErrMechanism, offered)
}

// answer responds to a challenge.
func (s *SASLClient) answer(challenge []byte) error {
	response, err := s.chosen.Answer(challenge)
	if err != nil {
		return err
	}
	s.out = amqp.AppendFrame(s.out, 0, &amqp.SASLResponse{Response: response}, nil)
	return nil
}

// TakeOutput is like Conn.TakeOutput, for the SASL layer.
func (s *SASLClient) TakeOutput(spare []byte) []byte {
	b := s.out
	s.out = spare[:0]
	return b
}

// AwaitsAnswer reports whether the client has begun a login that has not succeeded yet.
func (s *SASLClient) AwaitsAnswer() bool { return s.chosen != nil && !s.done }

// Done reports whether the login has succeeded. All further bytes belong to the Conn.
func (s *SASLClient) Done() bool { return s.done }
