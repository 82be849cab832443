package migrate

import (
	"slices"
	"strings"
)

// artemisHints explains what no reader takes. The first that matches applies. Read only.
var artemisHints = []hint{
	newHint(Manual, "name", "set \"name\" in the node's settings"),
	newHint(Manual, "(journal|bindings|paging|large-messages)-directory",
		"a node has one directory; set \"data\" in its settings"),
	newHint(Manual, "connectors|(.*-)?connector", "set \"advertise\" in each node's settings"),
	newHint(Manual, "ha-policy|cluster-connections?|backup|shared-store(-.*)?|failover-on-shutdown|allow-failback|"+
		"live-only|replication-(master|slave|primary|secondary|colocated)",
		"start three nodes with \"peers\"; each has a replica of every queue"),
	newHint(Manual, "transaction-timeout", "set \"tx-timeout\" in the node's settings"),
	newHint(Manual, "global-max-size.*|global-max-messages",
		"set \"memory\" in the node's settings, and max-bytes in policies"),
	newHint(Manual, "max-disk-usage|min-disk-free", "set \"disk-reserve\" in the node's settings"),
	newHint(Manual, "metrics|metrics-plugin|statistics(-enabled)?|enable-metrics", "every node serves Prometheus metrics"),
	newHint(Manual, "journal-retention-directory", "set \"retain-log\" in the node's settings"),
	newHint(Manual, "(pooled-|legacy-)?connection-factory|jms-connection-factories|external-jms-(queue|topic)",
		"configure the connection factory in the client"),
	newHint(Manual, "default-consumer-window-size", "set consumerWindowSize in the clients' URL"),
	newHint(Manual, "connection-ttl-override", "set \"idle-timeout\" in the node's settings"),
	newHint(Manual, "graceful-shutdown-.*", "drain a node before you stop it: oncemq cluster drain"),
	newHint(Manual, "max-size-bytes-reject-threshold|disk-full-policy",
		"the policy setting when-full chooses between waiting and refusing"),
	newHint(Unsupported, "management-notification-address", managedElsewhere),
	newHint(Unsupported, "(default-)?non-destructive", "a consumed message is removed; browse the queue to keep it"),
	newHint(Unsupported, "send-to-dla-on-no-route|retroactive-message-count",
		"a topic drops a message that no subscription takes; create a durable subscription to keep it"),
	newHint(Unsupported, "auto-create-expiry-resources|expiry-queue-(prefix|suffix)",
		"expired messages share the queue that expiry-address names"),
	newHint(Unsupported, "dead-letter-queue-(prefix|suffix)", "the dead-letter queue of NAME is DLQ.NAME"),
	newHint(Unsupported, "(default-)?purge-on-no-consumers|auto-delete-.*",
		"a queue keeps its messages; auto-delete removes only an empty, unused address that a client created"),
	newHint(Unsupported, "(temporary-queue|uuid)-namespace", "temporary addresses follow only the policies for * and #"),
	newHint(Unsupported, "default-(queue|address)-routing-type",
		"the client specifies whether it means a queue or a topic"),
	newHint(Manual, "populate-validated-user", `for true, add "stamp-sender: true" to the policy for # in the file`),
	newHint(Changed, "message-expiry-scan-period", "messages expire when they are due, also without a consumer"),
	newHint(Unsupported, "mqtt-.*", "OncemQ does not speak MQTT"),
	newHint(Unsupported, "(default-)?(group-(rebalance|rebalance-pause-dispatch|buckets|first-key)|"+
		"(consumers|delay)-before-dispatch)|enable-ingress-timestamp|reject-empty-validated-user|"+
		"connection-routers|(wild-card-)?routing-enabled|enabled|user|ring-size|exclusive|last-value(-key)?|durable",
		"OncemQ has nothing like it here"),
	newHint(Unsupported, "entry|(legacy-)?entries", "there is no JNDI; bind the name in the client"),
	newHint(Unsupported, "filter|selector", "a queue takes every message; give its consumers a selector"),
	newHint(Unsupported, "jms-bridge", "keep it in the application server, or see oncemq bridge add"),
	newHint(Unsupported, "federations?|broker-connections",
		"add a bridge for each queue that must be forwarded: see oncemq bridge add"),
	newHint(Unsupported, "(jgroups-|socket-)?(broadcast|discovery)-groups?",
		"clients learn the nodes from the first one that they reach"),
	newHint(Unsupported, "security-setting-plugin|role-mapping|security-(elytron-)?domain",
		"users and roles are kept in the cluster"),
	newHint(Unsupported, "broker-plugins|.*interceptors|connector-services?|.*-policy-class",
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
	newHint(Unneeded, "(system-property|internal-naming)-prefix|amqp-use-core-subscription-naming|"+
		"resolve-protocols|resolveProtocols|log-delegate-factory-class-name|suppress-session-notifications|"+
		"view-permission-method-match-pattern|file-deployment-enabled|perf-blast-pages|run-sync-speed-test|"+
		"debug|global-client|message-expiry|(security-)?override-in-vm-security",
		"it tunes the old broker's internals"),
	newHint(Unneeded, "lock-coordinators|node-manager-lock-directory|mirror-.*|check-for-live-server|"+
		"replication-clustername|max-saved-replicated-journals-size|backup-(group-name|servers)|failback-delay",
		"it tunes the old broker's replication"),
	newHint(Unneeded, "cluster-(user|password|credential-reference)|redistribution-delay|grouping-handler|"+
		"network-(check-.*|isolation)|clustered",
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

	"management-notification-address": {"activemq.notifications", "hornetq.notifications"},
	"message-expiry-scan-period":      {"30000"},
}

func (*artemisNames) explain(e *element) (Kind, string) {
	values, special := usual[e.name]
	if !special {
		values = []string{"false", "-1", ""}
	}
	if len(e.children) == 0 && hasHint(artemisHints, e) &&
		slices.ContainsFunc(values, func(v string) bool { return strings.EqualFold(v, e.text) }) {
		return Unneeded, asksForNothing
	}
	return findHint(artemisHints, e)
}
