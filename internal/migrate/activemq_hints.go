package migrate

import (
	"slices"
	"strings"
)

// pluginHints explains the plugins of Classic that have no say in permissions. Read only.
var pluginHints = []hint{
	newHint(Unsupported, "redeliveryPlugin", "a message that the client gives up on becomes a dead letter at once; "+
		"raise the client's maximumRedeliveries, or set up a retry queue"),
	newHint(Manual, "timeStampingBrokerPlugin", "the policy settings default-ttl and max-ttl add and limit TTLs"),
	newHint(Manual, "discardingDLQBrokerPlugin", "dead letters are kept; give their queue a max-ttl"),
	newHint(Manual, "statisticsBrokerPlugin", "its requests get an error; every node serves Prometheus metrics"),
	newHint(Unneeded, "runtimeConfigurationPlugin", "oncemq def apply changes a running cluster"),
	newHint(Unneeded, "forcePersistencyModeBrokerPlugin", "every message is stored"),
	newHint(Unsupported, "loggingBrokerPlugin|.*DotFilePlugin|(udp|multicast)TraceBrokerPlugin|traceBrokerPathPlugin|"+
		"virtualSelectorCacheBrokerPlugin|destinationsPlugin", "OncemQ has nothing like it"),
}

// classicHints explains what no reader takes. The first that matches applies. Read only.
var classicHints = append([]hint{
	newHint(Manual, "brokerName", `set "name" in the node's settings`),
	newHint(Manual, "dataDirectory(File)?|persistence(Adapter|Factory)",
		`set "data" in the node's settings; three nodes with "peers" replace a shared store`),
	newHint(Manual, "(consumer|producer)?[sS]ystemUsage", `set "memory" and "disk-reserve" in the node's settings`),
	newHint(Manual, "(c|sslC)onfiguration|discoverLoginConfig", "give a login.config that has only the realms in use"),
	newHint(Manual, "sslContext", `set "tls-cert" and "tls-key" in the node's settings`),
	newHint(Manual, "populateJMSXUserID|useAuthenticatedPrincipalForJMSXUserID",
		`add "stamp-sender: true" to the policies in the file`),
	newHint(Manual, "gc.*|inactiveTime?outBeforeGC|schedulePeriodForDestinationPurge|maxPurgedDestinationsPerSweep",
		"the policy setting auto-delete removes an empty, unused address that a client created, without a delay"),
	newHint(Manual, "(queue|queueBrowser|topic|durableTopic)Prefetch", "set jms.prefetchPolicy in the clients' URL"),
	newHint(Manual, "memoryLimit|producerFlowControl|sendFailIfNoSpace.*|storeUsageHighWaterMark",
		"no limit was set; the policy settings max-bytes and when-full limit all that an address stores"),
	newHint(Manual, "expiration", "dead letters are kept; give their queue a max-ttl"),
	newHint(Manual, "maxDestinations", "limit each user's queues: see oncemq limit set"),
	newHint(Changed, "processNonPersistent", "non-persistent messages become dead letters too"),
	newHint(Changed, "prioritizedMessages", "every queue delivers by priority"),
	newHint(Changed, "selectorAware", "a consumer queue gets every message; declare it, and give its route a selector"),
	newHint(Changed, "dropOnResourceLimit", "a full consumer queue stops the topic's senders"),
	newHint(Unsupported, "pendingMessageLimitStrategy|messageEvictionStrategy|slowConsumerStrategy",
		"a slow subscriber keeps its messages; see the policy settings max-messages, when-full and settle-timeout"),
	newHint(Unsupported, "subscriptionRecoveryPolicy|alwaysRetroactive",
		"a topic drops a message that no subscription takes; create a durable subscription to keep it"),
	newHint(Unsupported, "network.*|(jmsBridge|proxy)Connectors|useVirtualDestSubs.*",
		"every node serves every queue; to reach another cluster or broker, see oncemq bridge add"),
	newHint(Unsupported, "mirroredQueue|use(Temp)?MirroredQueues", "add a copying route for each queue"),
	newHint(Unsupported, ".*[aA]dvisory.*", managedElsewhere),
	newHint(Unsupported, "anonymous.*", `only a node with "dev" admits clients without a login`),
	newHint(Unsupported, "persistent|deleteAllMessagesOnStartup", "every message is stored"),
	newHint(Unneeded, "offlineDurableSubscriber.*", "only a timeout of 0 or more becomes subscription-expiry"),
	newHint(Unsupported, "bean|ref|services|destinationFactory|regionBroker", "Java classes cannot be plugged in"),
	newHint(Unsupported, "dispatchPolicy|strictOrderDispatch|useConsumerPriority|(time|consumers)BeforeDispatchStarts|"+
		"destinationPerDurableSubscriber|rejectDurableConsumers|allowTempAutoCreationOnSend|maxUncommittedCount|"+
		"maxSchedulerRepeatAllowed|setOriginalDestination", "OncemQ has nothing like it"),
	newHint(Unneeded, "scheduler.*|jobSchedulerStore", "every queue can delay messages"),
	newHint(Unneeded, "useJmx|managementContext|adminView|brokerObjectName|.*[mM][bB]ean.*|enableStatistics",
		"OncemQ is managed through its command line and admin API"),
	newHint(Unneeded, "id|brokerId|brokerContext|start.*|restartAllowed|.*[sS]hutdown.*|.*Slave.*|.*[tT]askRunner.*|"+
		"depends-on|destroy-method|ioExceptionHandler|te?mpData.*|.*TempDestinations|.*Usage.*|storeOpenWireVersion|"+
		"persistenceThreadPriority|useLocalHostBrokerName|vmConnectorURI|monitorConnectionSplits|.*DurableSubs.*|"+
		"rollbackOnlyOnAsyncException|.*Audit.*|max.*PageSize|pending.*Policy|useCache|(optimized|lazy)Dispatch|"+
		"cursorMemoryHighWaterMark|expireMessagesPeriod|minimumMessageSize|reduceMemoryFootprint|.*MessageStor.*|"+
		"usePrefetchExtension|persistJMSRedelivered|messageGroupMapFactory.*|blockedProducerWarningInterval|"+
		"sendDuplicateFromStoreToDLQ|useTopicSubscriptionInflightStats|(concurrent|transacted)Send|copyMessage|local",
		"it tunes the old broker's internals"),
}, pluginHints...)

// alwaysOn has the switches that OncemQ cannot turn off. Read only.
var alwaysOn = []string{"persistent", "processNonPersistent", "prioritizedMessages"}

func (*classic) explain(e *element) (Kind, string) {
	harmless := "false"
	if slices.Contains(alwaysOn, e.name) {
		harmless = "true"
	}
	if hasHint(classicHints, e) && strings.EqualFold(e.text, harmless) {
		return Unneeded, asksForNothing
	}
	return findHint(classicHints, e)
}
