package engine

import (
	"errors"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

func TestClientSendsNoCredentialsToAWrongPort(t *testing.T) {
	offer := &amqp.SASLMechanisms{Mechanisms: []message.Symbol{"ANONYMOUS", "WRONG-PORT-ADMIN", "PLAIN"}}
	s := NewSASLClient(SASLClientConfig{Mechanisms: []SASLMechanism{Plain("shop", "secret")}})
	_, err := s.Input(amqp.AppendFrame(amqp.AppendProtoHeader(nil, amqp.ProtoSASL), 0, offer, nil))
	if err == nil || errors.Is(err, ErrMechanism) || !strings.Contains(err.Error(), `this port as "admin"`) {
		t.Errorf("got %v, want an error that names the port and allows another address", err)
	}
	if out := s.TakeOutput(nil); len(out) != amqp.ProtoHeaderSize {
		t.Errorf("the client sent %q", out)
	}
}
