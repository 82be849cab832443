package migrate

import (
	"regexp"
	"slices"
	"strings"
)

// hint explains the elements whose whole name matches an expression.
type hint struct {
	names *regexp.Regexp
	kind  Kind
	text  string
}

func newHint(kind Kind, names, text string) hint {
	return hint{regexp.MustCompile("^(?:" + names + ")$"), kind, text}
}

// hints explains what no translator takes. The first that matches applies. Read only.
var hints = []hint{
	newHint(Manual, "name", "set \"name\" in the node's settings"),
	newHint(Manual, "(journal|bindings|paging|large-messages)-directory",
		"a node has one directory; set \"data\" in its settings"),
	newHint(Manual, "connectors", "set \"advertise\" in each node's settings"),
	newHint(Manual, "ha-policy|cluster-connections|backup|shared-store|failover-on-shutdown|allow-failback",
		"start three nodes with \"peers\"; each has a replica of every queue"),
	newHint(Manual, "transaction-timeout", "set \"tx-timeout\" in the node's settings"),
	newHint(Manual, "global-max-size.*|global-max-messages",
		"set \"memory\" in the node's settings, and max-bytes in policies"),
	newHint(Manual, "max-disk-usage|min-disk-free", "set \"disk-reserve\" in the node's settings"),
	newHint(Manual, "metrics|metrics-plugin|enable-metrics", "every node serves Prometheus metrics"),
	newHint(Manual, "journal-retention-directory", "set \"retain-log\" in the node's settings"),
	newHint(Manual, "connection-factory", "configure the connection factory in the client"),
	newHint(Manual, "default-consumer-window-size", "set consumerWindowSize in the clients' URL"),
	newHint(Unsupported, "entry", "there is no JNDI; bind the name in the client"),
	newHint(Unsupported, "filter|selector", "a queue takes every message; give its consumers a selector"),
	newHint(Unsupported, "divert|diverts",
		"nothing is rerouted; use a topic with selectors, or a consumer that forwards"),
	newHint(Unsupported, "bridge|bridges|federations?|broker-connections",
		"a cluster does not forward to other brokers"),
	newHint(Unsupported, "broadcast-groups|discovery-groups",
		"clients learn the nodes from the first one that they reach"),
	newHint(Unsupported, "security-setting-plugin|role-mapping", "users and roles are kept in the cluster"),
	newHint(Unsupported, "broker-plugins|remoting-.*interceptors|connector-services",
		"Java classes cannot be plugged in"),
	newHint(Unsupported, "slow-consumer-.*", "the policy setting settle-timeout takes messages from a stuck consumer"),
	newHint(Unsupported, "(default-)?max-consumers",
		"the policy setting exclusive lets one consumer receive at a time"),
	newHint(Unsupported, "security-enabled", "only a node with \"dev\" admits clients without a login"),
	newHint(Unsupported, "persistence-enabled", "every message is stored"),
	newHint(Unneeded, "journal-.*|create-.*-dir|log-journal-.*|page-.*|purge-page-folders|.*-page-.*|read-whole-page|"+
		"large-message-sync|store|persist-.*|max-redelivery-records|initial-queue-buffer-size",
		"it tunes the old broker's storage"),
	newHint(Unneeded, ".*thread.*|.*-(scan|check|refresh)-(period|interval)|critical-analyzer.*|memory-.*|"+
		".*-cache-size|security-invalidation-interval|server-dump-interval|async-connection-execution-enabled",
		"it tunes the old broker's internals"),
	newHint(Unneeded, "cluster-user|cluster-password|redistribution-delay|grouping-handler|network-check-.*|clustered",
		"every node serves every queue"),
	newHint(Unneeded, "jmx-.*|management-.*|message-counter-.*|mask-password|password-codec|config-delete-.*",
		"OncemQ is managed through its command line and admin API"),
}

// usual has the values at which a setting asks for what OncemQ does anyway, if they are not false, -1 or empty.
// Read only.
var usual = map[string][]string{
	"security-enabled": {"true"}, "persistence-enabled": {"true"}, "enabled": {"true"}, "durable": {"true"},
	"routing-enabled": {"true"}, "wild-card-routing-enabled": {"true"}, "resolve-protocols": {"true"},
	"default-queue-routing-type": {"ANYCAST"}, "default-address-routing-type": {"ANYCAST"},
	"consumers-before-dispatch": {"0"}, "default-consumers-before-dispatch": {"0"}, "retroactive-message-count": {"0"},
	"auto-delete-queues-delay": {"0"}, "auto-delete-addresses-delay": {"0"}, "auto-delete-queues-message-count": {"0"},
}

// reportUntaken writes a note for every element below e that no translator has taken.
func reportUntaken(r *report, e *element) {
	for _, child := range e.children {
		switch {
		case child.taken:
			reportUntaken(r, child)
		case slices.Contains([]string{"diverts", "bridges"}, child.name) && len(child.children) > 0:
			reportUntaken(r, child) // name each one
		case e.peek(child.name).taken:
			r.note(Changed, child, "it is repeated, and the last one applies")
		default:
			kind, text := explain(child)
			r.note(kind, child, "%s", text)
		}
	}
}

func explain(e *element) (Kind, string) {
	values, special := usual[e.name]
	if !special {
		values = []string{"false", "-1", ""}
	}
	if len(e.children) == 0 &&
		slices.ContainsFunc(values, func(v string) bool { return strings.EqualFold(v, e.text) }) {
		return Unneeded, "its value asks for nothing that OncemQ lacks"
	}
	for _, h := range hints {
		if h.names.MatchString(e.name) {
			return h.kind, h.text
		}
	}
	return Unsupported, "it is misspelt, or OncemQ has nothing like it"
}

var (
	acceptorProtocols = regexp.MustCompile(`(?i)[?;&]protocols=([A-Z,]+)`)
	acceptorTLS       = regexp.MustCompile(`(?i)[?;&]sslEnabled=true`)
)

// reportAcceptors names the listener that replaces each acceptor. It quotes no part of the URL but the protocols.
func reportAcceptors(r *report, config *element) {
	for _, e := range config.all("acceptors", "acceptor") {
		e.takeTree()
		var served, missing []string
		if m := acceptorProtocols.FindStringSubmatch(e.text); m != nil {
			for protocol := range strings.SplitSeq(strings.ToUpper(m[1]), ",") {
				if slices.Contains([]string{"CORE", "HORNETQ", "AMQP"}, protocol) {
					served = append(served, protocol)
				} else {
					missing = append(missing, protocol)
				}
			}
		}
		if len(missing) > 0 {
			r.note(Unsupported, e, "OncemQ does not speak %s", strings.Join(missing, ", "))
		}
		switch {
		case strings.HasPrefix(e.text, "vm:"):
			r.note(Unsupported, e, "OncemQ does not run inside a JVM")
		case len(served) == 0 && len(missing) > 0:
		default:
			amqpOnly := slices.Equal(served, []string{"AMQP"})
			r.note(Manual, e, "%s", listenerAdvice(acceptorTLS.MatchString(e.text), !amqpOnly))
		}
	}
}

// listenerAdvice names the settings without which an acceptor's clients cannot connect and log in.
func listenerAdvice(tls, coreClients bool) string {
	const remote = `; clients on other machines need "listen-tls"`
	const login = `; Artemis and HornetQ clients need "sasl-plain" to log in with a password`
	const secure = `set "listen-tls", "tls-cert" and "tls-key" in the node's settings`
	switch {
	case tls && coreClients:
		return secure + login
	case tls:
		return secure
	case coreClients:
		return `set "listen" or "listen-core" in the node's settings` + remote + login
	default:
		return `set "listen" in the node's settings` + remote
	}
}
