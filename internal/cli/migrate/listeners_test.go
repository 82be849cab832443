package migrate

import (
	"fmt"
	"strings"
	"testing"
)

func TestBrokerWithSTOMPNeedsTheSettingForPHP(t *testing.T) {
	count := func(r *Result, err error) int {
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(fmt.Sprint(r.Notes), "stomp-as-activemq")
	}
	for options, want := range map[string]int{"": 1, "?protocols=CORE,STOMP": 1, "?protocols=AMQP": 0} {
		acceptor := `<acceptor name="a">tcp://localhost:61616` + options + `</acceptor>`
		if got := count(translate(core(within("acceptors", acceptor+acceptor)))); got != want {
			t.Errorf("Artemis with %q: %d notes name the setting, want %d", options, got, want)
		}
	}
	for scheme, want := range map[string]int{"stomp+ssl": 1, "auto": 1, "ws": 1, "tcp": 0} {
		connector := `<transportConnector uri="` + scheme + `://localhost:61616"/>`
		if got := count(translateClassic(within("broker/transportConnectors", connector))); got != want {
			t.Errorf("Classic with %s: %d notes name the setting, want %d", scheme, got, want)
		}
	}
}
