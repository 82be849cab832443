package config

import (
	"slices"
	"strings"
	"testing"
)

func TestProtocolsAreChosenByName(t *testing.T) {
	for list, unserved := range map[string][]string{
		"": nil, "amqp,openmq,core,stomp,openwire": nil, " AMQP , Core": {"openmq", "stomp", "openwire"},
		"openmq": {"amqp", "core", "stomp", "openwire"},
	} {
		f := defaults()
		f.Protocols = list
		if s, err := f.Parse(); err != nil || !slices.Equal(s.Unserved, unserved) {
			t.Errorf("%q: off are %v, %v; want %v", list, s.Unserved, err, unserved)
		}
	}
}

func TestWrongProtocolSettingsAreExplained(t *testing.T) {
	for want, flags := range map[string]ProtocolFlags{
		`did you mean "openmq"?`:      {Protocols: "amqp,open-mq"},
		"core for HornetQ":            {Protocols: "artemis"},
		"with core in --protocols":    {Protocols: "amqp", ListenCore: "127.0.0.1:61616"},
		"--listen-core":               {ListenCore: "0.0.0.0:61616"},
		"--listen-openmq":             {ListenOpenMQ: "0.0.0.0:7676"}, // with --dev
		"--listen has the same":       {ListenOpenMQ: DefaultListen},
		"allowed: auto, basic or dig": {OpenMQLogin: "md5"},
	} {
		f := defaults()
		f.ProtocolFlags = flags
		if _, err := f.Parse(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v; want %q", flags, err, want)
		}
	}
}
