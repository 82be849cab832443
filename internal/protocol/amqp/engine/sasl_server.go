package engine

import (
	"bytes"
	"errors"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// SASLServer is the server's side of the SASL layer, as a state machine. It reads the connection's bytes before
// the Conn does. It implements no mechanism: Next returns each message of the client, and the caller answers
// with Challenge or Outcome. The answer may come later, since a refusal needs a read barrier (C16).
type SASLServer struct {
	// AllowSkip lets a client skip SASL by starting with the AMQP header, which is then left for the Conn. Set
	// it before the first Input.
	AllowSkip bool

	mechanisms []message.Symbol
	limits     amqp.FrameLimits
	out        []byte
	state      saslState
	step       SASLStep
	code       amqp.SASLCode
}

// SASLStep is one message from the client.
type SASLStep struct {
	// Init is set for the sasl-init, which has a Hostname and one of the offered mechanisms. Otherwise the step
	// is a sasl-response.
	Init      bool
	Mechanism message.Symbol
	Hostname  string
	// Response is the initial-response or response, and the caller owns it. HasResponse distinguishes an empty
	// one from none.
	Response    []byte
	HasResponse bool
}

// saslState is what a SASLServer is waiting for.
type saslState uint8

const (
	saslHeader saslState = iota
	saslInit
	saslStep     // the caller's call of Next
	saslAnswer   // the caller's answer
	saslResponse // the client's response to a challenge
	saslDone
	saslSkipped
	saslBroken
)

// NewSASLServer returns a server that offers the mechanisms in the given order.
func NewSASLServer(mechanisms ...message.Symbol) *SASLServer {
	return &SASLServer{mechanisms: mechanisms, limits: amqp.FrameLimits{MaxFrameSize: amqp.MinMaxFrameSize}}
}

// AllowFrames raises the limit of a frame from 512 to size bytes. Call it before the first Input.
func (s *SASLServer) AllowFrames(size uint32) { s.limits.MaxFrameSize = size }

// Input processes bytes from the client as Conn.Input does, with frames of at most 512 bytes. It consumes
// nothing while a step is unanswered, or after the outcome. After an error, write the output and close the
// socket.
func (s *SASLServer) Input(b []byte) (consumed int, err error) {
	for err == nil {
		n := 0
		switch s.state {
		case saslHeader:
			n, err = s.readHeader(b[consumed:])
		case saslInit, saslResponse:
			n, err = s.readFrame(b[consumed:])
		default:
			return consumed, nil
		}
		consumed += n
		if n == 0 {
			break
		}
	}
	if err != nil {
		s.state = saslBroken
		return len(b), err
	}
	return consumed, nil
}

func (s *SASLServer) readHeader(b []byte) (int, error) {
	h, err := amqp.ParseProtoHeader(b)
	switch {
	case errors.Is(err, amqp.ErrShort):
		return 0, nil
	case err == nil && h.Supported() && h.ID == amqp.ProtoAMQP && s.AllowSkip:
		s.state = saslSkipped
		return 0, nil
	}
	s.out = amqp.AppendProtoHeader(s.out, amqp.ProtoSASL)
	if err != nil || !h.Supported() || h.ID != amqp.ProtoSASL {
		return 0, &Error{
			Scope: ScopeConnection, cause: ErrHeader,
			AMQP: amqp.Error{Condition: amqp.ErrCondFramingError, Description: "the protocol header is not SASL 1.0.0"},
		}
	}
	s.out = amqp.AppendFrame(s.out, 0, &amqp.SASLMechanisms{Mechanisms: s.mechanisms}, nil)
	s.state = saslInit
	return amqp.ProtoHeaderSize, nil
}

func (s *SASLServer) readFrame(b []byte) (int, error) {
	f, n, err := amqp.DecodeFrame(b, s.limits)
	if errors.Is(err, amqp.ErrShort) {
		return 0, nil
	}
	if err != nil {
		return 0, saslFault(err)
	}
	switch p := f.Body.(type) {
	case *amqp.SASLInit:
		if s.state == saslInit {
			s.init(p)
			return n, nil
		}
	case *amqp.SASLResponse:
		if s.state == saslResponse {
			s.step = SASLStep{Response: bytes.Clone(p.Response), HasResponse: true}
			s.state = saslStep
			return n, nil
		}
	}
	return 0, saslFault(&message.DecodeError{
		Condition: amqp.ErrCondFramingError, What: "an unexpected " + amqp.NameOf(f.Body),
	})
}

// saslFault returns the connection error for invalid input to the SASL layer.
func saslFault(err error) *Error {
	e := &Error{Scope: ScopeConnection, AMQP: amqp.Error{Condition: amqp.ErrCondDecodeError}}
	var bad *message.DecodeError
	if errors.As(err, &bad) {
		e.AMQP.Condition, e.AMQP.Description = bad.Condition, bad.What
	}
	return e
}

// init handles the sasl-init. It refuses a mechanism that was not offered.
func (s *SASLServer) init(p *amqp.SASLInit) {
	s.state = saslAnswer
	for _, m := range s.mechanisms {
		if m == p.Mechanism {
			s.step = SASLStep{
				Init: true, Mechanism: m, Hostname: p.Hostname,
				Response: bytes.Clone(p.InitialResponse), HasResponse: p.InitialResponse != nil,
			}
			s.state = saslStep
			return
		}
	}
	s.Outcome(amqp.SASLCodeAuth, nil)
}

// Next returns the client's pending step, once.
func (s *SASLServer) Next() (SASLStep, bool) {
	if s.state != saslStep {
		return SASLStep{}, false
	}
	s.state = saslAnswer
	step := s.step
	s.step = SASLStep{}
	return step, true
}

// Challenge answers a step with a sasl-challenge.
func (s *SASLServer) Challenge(challenge []byte) {
	if s.state == saslAnswer {
		s.out = amqp.AppendFrame(s.out, 0, &amqp.SASLChallenge{Challenge: challenge}, nil)
		s.state = saslResponse
	}
}

// Outcome ends the exchange with a sasl-outcome. additional may be nil. Nothing may be sent after a code other
// than OK.
func (s *SASLServer) Outcome(code amqp.SASLCode, additional []byte) {
	if s.state == saslAnswer {
		s.out = amqp.AppendFrame(s.out, 0, &amqp.SASLOutcome{Code: code, AdditionalData: additional}, nil)
		s.state, s.code = saslDone, code
	}
}

// TakeOutput is like Conn.TakeOutput, for the SASL layer.
func (s *SASLServer) TakeOutput(spare []byte) []byte {
	b := s.out
	s.out = spare[:0]
	return b
}

// Done reports whether the exchange has ended or was skipped, and returns the outcome's code. After a success
// or a skip, all further bytes belong to the Conn.
func (s *SASLServer) Done() (code amqp.SASLCode, skipped, done bool) {
	return s.code, s.state == saslSkipped, s.state == saslSkipped || s.state == saslDone
}

// ErrPlain is the error for a malformed PLAIN response.
var ErrPlain = errors.New("oncemq: a PLAIN response must have three NUL-separated parts, with a name and a password")

// ParsePlain splits a PLAIN response (RFC 4616) into its three parts. The user and password must not be empty.
func ParsePlain(response []byte) (authzid, user, password string, err error) {
	parts := bytes.Split(response, []byte{0})
	if len(parts) != 3 || len(parts[1]) == 0 || len(parts[2]) == 0 {
		return "", "", "", ErrPlain
	}
	return string(parts[0]), string(parts[1]), string(parts[2]), nil
}
