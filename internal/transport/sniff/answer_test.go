package sniff

import (
	"crypto/tls"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

func TestLoginAtAWrongPortIsSentToTheNextNode(t *testing.T) {
	port := &Port{Role: Admin, Logger: slog.New(slog.DiscardHandler)}
	const header = "AMQP\x03\x01\x00\x00"
	tryNext := string(amqp.AppendFrame(nil, 0, &amqp.SASLOutcome{Code: amqp.SASLCodeSysTemp}, nil))
	for _, frame := range []string{
		string(amqp.AppendFrame(nil, 0, &amqp.SASLInit{Mechanism: "SCRAM-SHA-256"}, nil)),
		"\x00\x00\x00\x00", "\x00\x00\x00\x09nonse",
	} {
		if answer, _ := visit(t, port, header+frame); !strings.HasSuffix(answer, tryNext) {
			t.Errorf("%q was answered with %q, want sys-temp", frame, answer)
		}
	}
}

func TestWrongPortOffersPlainAndExternalOnlyInsideTLS(t *testing.T) {
	port := &Port{Role: Admin, Secure: true}
	outside, inside := port.mechanisms(&Conn{}), port.mechanisms(&tls.Conn{})
	for _, name := range []message.Symbol{"PLAIN", "EXTERNAL"} {
		if slices.Contains(outside, name) || !slices.Contains(inside, name) {
			t.Errorf("%s: the offer is %q without TLS and %q with it", name, outside, inside)
		}
	}
}

// A TLS hello does not show which protocol would follow, so the advice must fit all clients.
func TestTLSAtThePlainClientPortIsSentToTheTLSPort(t *testing.T) {
	if got := (&Port{Role: Clients}).explain(TLS); !strings.Contains(got, "listen-tls") {
		t.Errorf("the explanation %q does not name listen-tls", got)
	}
}
