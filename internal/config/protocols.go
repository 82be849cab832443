package config

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
)

// ProtocolFlags choose the wire protocols of a node, as text.
type ProtocolFlags struct {
	Protocols, ListenOpenMQ, ListenCore, OpenMQLogin string
	STOMPAsActiveMQ                                  bool
}

// Protocols is the validated form of ProtocolFlags. Its zero value serves every protocol on the usual listeners.
type Protocols struct {
	// Unserved names the protocols that are switched off.
	Unserved []string
	// ListenOpenMQ and ListenCore are the host:port of further listeners without TLS, or empty.
	ListenOpenMQ, ListenCore string
	// OpenMQLogin is "basic" or "digest". Empty means that the client's version decides.
	OpenMQLogin string
	// STOMPAsActiveMQ makes the node mention ActiveMQ when it tells a STOMP client its name.
	STOMPAsActiveMQ bool
}

// protocolNames are the allowed values of the setting "protocols".
var protocolNames = []string{"amqp", "openmq", "core", "stomp", "openwire"}

// Serves reports whether the protocol of that name is switched on.
func (p *Protocols) Serves(name string) bool { return !slices.Contains(p.Unserved, name) }

func (f *ProtocolFlags) protocolSettings() []Setting {
	return []Setting{
		{"protocols", strings.Join(protocolNames, ","), 0, &f.Protocols, "comma-separated `PROTOCOLS` to serve on " +
			"--listen and --listen-tls: amqp, openmq (Open MQ's clients), core (HornetQ's and Artemis's clients), stomp, " +
			"openwire (ActiveMQ Classic's clients)"},
		{"listen-openmq", "", 0, &f.ListenOpenMQ, "further `ADDR` for Open MQ clients, such as 127.0.0.1:7676; " +
			"other machines get only its port mapper, which leads them to --listen-tls (default: none)"},
		{"listen-core", "", 0, &f.ListenCore, "further loopback `ADDR` for HornetQ and Artemis clients without TLS, " +
			"such as 127.0.0.1:61616 (default: none)"},
		{"openmq-login", "auto", 0, &f.OpenMQLogin, "`METHOD` by which Open MQ clients log in: basic, digest, " +
			"or auto, which chooses by the client's version"},
		{"stomp-as-activemq", "true", Switch, &f.STOMPAsActiveMQ, "mention ActiveMQ in STOMP's header server, " +
			"without which stomp-php drops durable subscriptions and prefetch sizes; with it, that asks for a prefetch of 1"},
	}
}

func (s *Serve) parseProtocols(f ProtocolFlags) []error {
	s.Protocols = Protocols{ListenOpenMQ: f.ListenOpenMQ, ListenCore: f.ListenCore, STOMPAsActiveMQ: f.STOMPAsActiveMQ}
	faults := s.Protocols.choose(f.Protocols)
	switch login := strings.ToLower(f.OpenMQLogin); login {
	case "", "auto":
	case "basic", "digest":
		s.OpenMQLogin = login
	default:
		faults = append(faults, Fault("openmq-login", f.OpenMQLogin, "not a login method", "auto, basic or digest"))
	}
	for _, l := range []struct {
		flag, value, protocol string
		public                bool // other machines may reach it
	}{
		{"listen-openmq", s.ListenOpenMQ, "openmq", !s.Dev || s.InsecureDev},
		{"listen-core", s.ListenCore, "core", s.Insecure},
		{"listen-ws", s.ListenWS, "amqp", true}, // parseWS and checkTLS check these two addresses
		{"listen-wss", s.ListenWSS, "amqp", true},
	} {
		var err error
		switch {
		case l.value == "", l.protocol == "amqp" && s.Serves("stomp"): // WebSocket carries both
		case !s.Serves(l.protocol):
			err = Fault(l.flag, l.value, "its protocol is switched off", "use it with "+l.protocol+" in --protocols")
		case l.protocol == "amqp":
		case l.public:
			err = address(l.flag, l.value)
		default:
			err = Loopback(l.flag, l.value)
		}
		if err != nil {
			faults = append(faults, err)
		}
	}
	return faults
}

// choose reads a list of protocols. Blank text means all.
func (p *Protocols) choose(list string) (faults []error) {
	chosen := input.List(strings.ToLower(list))
	for _, name := range chosen {
		if !slices.Contains(protocolNames, name) {
			faults = append(faults, Fault("protocols", list, input.Show(name)+" is not a protocol"+
				input.DidYouMean(name, protocolNames),
				"amqp, stomp, openmq, openwire, and core for HornetQ and Artemis, with commas"))
		}
	}
	for _, name := range protocolNames {
		if len(chosen) > 0 && len(faults) == 0 && !slices.Contains(chosen, name) {
			p.Unserved = append(p.Unserved, name)
		}
	}
	return faults
}
