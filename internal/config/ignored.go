package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Directory holds the facts about a data directory that decide whether a setting has an effect.
type Directory struct {
	// Certificates reports that the directory has peer certificates, or is about to get them.
	Certificates bool
	// Node is this node's ID, or 0 if that is not known yet.
	Node uint64
	// Others reports that the directory lists other nodes.
	Others bool
}

// Ignored returns a sentence for each value that was given but has no effect. s is the result of Parse.
func (vs Values) Ignored(s *Serve, dir Directory) (all []string) {
	for _, r := range slices.Concat(s.ignoredForPeers(dir), s.ignoredForClients(), s.ignoredTimes(),
		s.ignoredForLogins()) {
		if v := vs.Of(r.setting); r.applies && v.Origin != FromDefault && v.Text != "" {
			all = append(all, fmt.Sprintf("%s has no effect: %s", v.place(), r.why))
		}
	}
	for _, v := range vs {
		if v.shadowed != "" {
			all = append(all, fmt.Sprintf("%s: %s has no effect: %s overrides it", v.shadowed, v.Name, v.Origin))
		}
	}
	return all
}

// ignoreRule explains why a setting has no effect, if applies is true.
type ignoreRule struct {
	setting string
	applies bool
	why     string
}

func (s *Serve) ignoredForPeers(dir Directory) []ignoreRule {
	const single = `this is a single node; "oncemq cluster init" prepares it for a cluster`
	alone := !dir.Certificates && !dir.Others && len(s.Peers) < 2
	elsewhere := !alone && !dir.Certificates && len(s.Peers) > 0 && s.Peers[s.Node] != s.PeerListen
	all := []ignoreRule{
		{"peer-listen", alone, single},
		{"peer-listen", elsewhere, fmt.Sprintf("the node listens on %s, its entry in peers", s.Peers[s.Node])},
		{"advertise-peer", !dir.Certificates, `it needs the certificates that "oncemq cluster init" or "join" creates`},
		{"peer-hints", alone, single},
		{"avoid-leading", alone && s.AvoidLeading, single},
		{"retain-log", alone, single},
		{"snapshot-rate", alone, single},
		{"bootstrap", s.Name == "", "it is compared with the setting name, which is not set"},
		{"bootstrap", s.Members != nil, "with members, the first of them creates the cluster"},
		{"join-token-file", s.Members != nil, "with members, an empty node gets its own join token"},
		{"admin-password-file", s.Members == nil && s.Bootstrap == "", "it needs members or bootstrap"},
	}
	for _, id := range slices.Sorted(maps.Keys(s.PeerHints)) {
		own := id == dir.Node
		all = append(all,
			ignoreRule{"peer-hints", !alone && own, fmt.Sprintf("node %d is this node; use advertise-peer", id)},
			ignoreRule{"peer-hints", !own && s.Peers[id] != "", fmt.Sprintf("peers fixes the address of node %d", id)})
	}
	return all
}

func (s *Serve) ignoredForClients() []ignoreRule {
	plain := []string{s.Listen, s.ListenWS, s.ListenCore, s.ListenOpenMQ}
	exposed := slices.ContainsFunc(plain, func(a string) bool { return a != "" && Loopback("", a) != nil })
	const unserved = ", so clients would be sent to an address that this node does not serve"
	refused := s.OpenMQLogin == "basic" && s.Serves("openmq") && !s.Plain && !s.Dev && len(s.CleartextNetworks) == 0 &&
		(s.NoPlain || s.ListenTLS == "")
	return []ignoreRule{
		{"advertise", cmp.Or(s.Listen, s.ListenCore, s.ListenOpenMQ) == "", "listen is off" + unserved},
		{"advertise-tls", s.ListenTLS == "", "listen-tls is not set" + unserved},
		{InsecureFlag, s.Insecure && !exposed, "no listener without TLS has an address that other machines can reach"},
		{
			"cleartext-networks",
			!exposed && !slices.ContainsFunc(slices.Concat(s.CleartextNetworks, s.ProxyNetworks), includesLoopback),
			"other machines can reach no listener without TLS; see listen and " + InsecureFlag,
		},
		{"openmq-login", s.OpenMQLogin != "" && !s.Serves("openmq"), "protocols lacks openmq"},
		{"openmq-login", refused, "the node refuses basic logins without sasl-plain"},
		{"stomp-as-activemq", !s.STOMPAsActiveMQ && !s.Serves("stomp"), "protocols lacks stomp"},
	}
}

func includesLoopback(network netip.Prefix) bool {
	return network.Addr().IsLoopback() || network.Bits() == 0
}

// defaultTxTimeout is what the gateway uses if Timeouts.TxTimeout is 0.
const defaultTxTimeout = 15 * time.Minute

func (s *Serve) ignoredTimes() []ignoreRule {
	const zero = "0 means the default, and does not turn it off"
	total := cmp.Or(s.TxTimeout, defaultTxTimeout)
	return []ignoreRule{
		{"idle-timeout", s.IdleTimeout == 0, zero},
		{"tx-idle-timeout", s.TxIdleTimeout == 0, zero},
		{"tx-timeout", s.TxTimeout == 0, zero},
		{"scrub-every", s.ScrubEvery == 0, zero},
		{"tx-idle-timeout", s.TxIdleTimeout > total, fmt.Sprintf("tx-timeout ends a transaction first, after %v", total)},
	}
}
