package config

import (
	"slices"
	"strings"
)

// Subject is a group of settings, for help and the reference.
type Subject struct {
	Title    string
	Settings []Setting
}

// subjects lists the names of each subject's settings. A name that ends in "-" is a prefix.
var subjects = []struct{ title, names string }{
	{"Node and cluster", "name data members cluster-secret-file admin-password-file peer-listen advertise-peer " +
		"peer-hints bootstrap join-token-file node peers avoid-leading avoid-leading-nodes bridge-secrets"},
	{"Listeners", "listen listen-tls advertise advertise-tls listen-ws listen-wss ws-origin listen-openmq listen-core " +
		"protocols stomp-as-activemq admin admin-tls proxy-networks"},
	{"TLS", "tls-"},
	{"Logins", "sasl- openmq-login cleartext-networks"},
	{"LDAP", "ldap- login-recheck"},
	{"OpenID Connect", "oidc-"},
	{"Memory and disk", "memory max-message-size max-connections disk-reserve retain-log snapshot-rate scrub- " +
		"log-segment flush-log"},
	{"Time limits", "idle-timeout tx- drain-time prepared-timeout"},
	{"Logs and metrics", "log-format log-level audit-log metrics-queues stall-time"},
	{"Unsafe modes", "dev insecure- definitions safety"},
}

// Subjects returns all settings, grouped by subject.
func Subjects() (all []Subject) {
	settings := Settings()
	for _, subject := range subjects {
		group := Subject{Title: subject.title}
		for name := range strings.FieldsSeq(subject.names) {
			for _, s := range settings {
				if s.Name == name || (strings.HasSuffix(name, "-") && strings.HasPrefix(s.Name, name)) {
					group.Settings = append(group.Settings, s)
				}
			}
		}
		all = append(all, group)
	}
	return all
}

// AffectsConnecting reports whether a valid but wrong value can keep peers or clients from connecting or logging in.
func (s Setting) AffectsConnecting() bool {
	const prefixes = "name members cluster-secret-file peers peer-listen advertise listen ws-origin protocols " +
		"proxy-networks admin-tls tls- sasl- openmq-login cleartext-networks ldap- oidc- bridge-secrets dev insecure-"
	return slices.ContainsFunc(strings.Fields(prefixes), func(p string) bool { return strings.HasPrefix(s.Name, p) })
}

// DefaultText returns what applies if the setting is not given: a value, or a description if that depends on the
// machine or on other settings. It returns "" if the setting is then off.
func (s Setting) DefaultText() string {
	if _, text, ok := strings.Cut(s.Usage, " (default: "); ok && text != "none)" {
		return strings.TrimSuffix(text, ")")
	}
	return s.Default
}
