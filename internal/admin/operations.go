package admin

import (
	"net/http"

	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/events"
)

// operation is one method of one path.
type operation struct {
	// route is a pattern of net/http, with its method.
	route, summary string
	need           need
	handle         func(*api, http.ResponseWriter, *http.Request)
	// in and out are of the types of the bodies: nil, a value for JSON, a listOf or a stream.
	in, out any
	// query names its parameters, which parameterDocs explains.
	query string
}

// need is the right that an operation needs, and to what: the value of a part of its path, or one of the three below.
type need struct {
	right command.Right
	to    string
}

const (
	toCluster = command.ClusterAddress
	// toEach: of a list the caller sees those to whose address it has the right.
	toEach = "each"
	// toNothing: everybody is answered.
	toNothing = "nothing"
)

// listOf stands for a page of items under a key; stream for a body of that media type, which takes as long as it does.
type (
	listOf struct {
		key  string
		item any
	}
	stream string
)

var (
	public   = need{0, toNothing}
	viewer   = need{command.RightView, toCluster}
	manager  = need{command.RightManage, toCluster}
	viewEach = need{command.RightView, toEach}
)

func named(right command.Right) need { return need{right, "name"} }

func operations() []operation { return append(addressOperations(), clusterOperations()...) }

func addressOperations() []operation {
	view, manage := named(command.RightView), named(command.RightManage)
	return []operation{
		{"GET /api/v1/queues", "List queues and topics", viewEach, (*api).listQueues, nil, listOf{"queues", Queue{}}, ""},
		{"GET /api/v1/queues/{name}", "Read a queue or a topic", view, (*api).readQueue, nil, Queue{}, ""},
		{"PUT /api/v1/queues/{name}", "Make a queue or a topic, unless it is there", named(command.RightCreate), (*api).createQueue, nil, Done{}, "kind"},
		{"DELETE /api/v1/queues/{name}", "Delete it with its messages", named(command.RightDelete), (*api).deleteQueue, nil, Done{}, ""},
		{"POST /api/v1/queues/{name}/purge", "Remove the messages that nobody holds", manage, (*api).purgeQueue, nil, Done{}, ""},
		{"PUT /api/v1/queues/{name}/pause", "Stop its deliveries", manage, (*api).pauseQueue, nil, Done{}, ""},
		{"DELETE /api/v1/queues/{name}/pause", "Resume its deliveries", manage, (*api).pauseQueue, nil, Done{}, ""},
		{"GET /api/v1/queues/{name}/duplicates", "Tell of its duplicate ids", view, (*api).showDuplicates, nil, DuplicateIDs{}, "id"},
		{"DELETE /api/v1/queues/{name}/duplicates", "Forget its duplicate ids", manage, (*api).clearDuplicates, nil, Done{}, ""},
		{"GET /api/v1/queues/{name}/messages", "Browse a slice: a line for each message, then one that says how to go on", named(command.RightBrowse), (*api).browse, nil, stream("application/x-ndjson"), "life after selector bodies"},
		{"POST /api/v1/queues/{name}/messages", "Send a message of up to 512 KiB", named(command.RightSend), (*api).send, Send{}, Done{}, ""},
		{"POST /api/v1/queues/{name}/move", "Move, copy or remove messages that wait; it needs send where they go", named(command.RightConsume), (*api).moveMessages, Move{}, Moved{}, ""},
		{"DELETE /api/v1/queues/{name}/subscriptions/{id}", "End a subscription of a topic", named(command.RightDelete), changeSubscription(command.SubscriptionDelete, "deleted"), nil, Done{}, ""},
		{"POST /api/v1/queues/{name}/subscriptions/{id}/purge", "Remove what waits for it", manage, changeSubscription(command.SubscriptionPurge, "purged"), nil, Done{}, ""},
		{"PUT /api/v1/queues/{name}/subscriptions/{id}/pause", "Stop its deliveries", manage, changeSubscription(command.SubscriptionPause, "paused"), nil, Done{}, ""},
		{"DELETE /api/v1/queues/{name}/subscriptions/{id}/pause", "Resume its deliveries", manage, changeSubscription(command.SubscriptionResume, "resumed"), nil, Done{}, ""},
		{"GET /api/v1/subscriptions", "List the subscriptions of topics", viewEach, (*api).listSubscriptions, nil, listOf{"subscriptions", Subscription{}}, ""},
		{"GET /api/v1/consumers", "List consumers", viewEach, (*api).listConsumers, nil, listOf{"consumers", Consumer{}}, ""},
		{"GET /api/v1/addresses/{name}/policy", "Tell what policies say of an address, there or not", view, (*api).policyOf, nil, listOf{"settings", Origin{}}, ""},
		{"GET /api/v1/policies", "List policies, the least specific first", viewEach, (*api).listPolicies, nil, listOf{"policies", Policy{}}, ""},
		{"GET /api/v1/policies/{name}", "Read the policy of a pattern", view, (*api).readPolicy, nil, Policy{}, ""},
		{"PUT /api/v1/policies/{name}", "Say it anew; naming an address needs send there, and consume here", manage, (*api).putPolicy, Settings{}, Policy{}, ""},
		{"DELETE /api/v1/policies/{name}", "Take it back", manage, (*api).deletePolicy, nil, Done{}, ""},
	}
}

func clusterOperations() []operation {
	return []operation{
		{"GET /livez", "503 if only a restart helps", public, (*api).live, nil, Health{}, ""},
		{"GET /startupz", "503 until the node has opened its data and found its cluster", public, (*api).started, nil, Health{}, ""},
		{"GET /readyz", "503 if the node should get no clients", public, (*api).ready, nil, Health{}, "exclude"},
		{"GET /readyz/leader", "The same, and 503 if it doesn't lead", public, (*api).ready, nil, Health{}, "exclude"},
		{"GET /metrics", "Metrics for Prometheus", viewer, (*api).metrics, nil, stream("text/plain"), ""},
		{"GET /metrics/detailed", "The series of further queues", viewer, (*api).metrics, nil, stream("text/plain"), "queue"},
		{"GET /api/v1/openapi.json", "This description", viewer, (*api).describe, nil, object{}, ""},
		{"GET /api/v1/status", "Tell how this node is; it needs no majority", viewer, (*api).status, nil, Status{}, ""},
		{"GET /api/v1/connections", "List the connections of all nodes", viewer, (*api).listConnections, nil, listOf{"connections", Connection{}}, ""},
		{"DELETE /api/v1/connections/{id}", "Close one", manager, (*api).closeConnection, nil, Done{}, ""},
		{"GET /api/v1/transactions", "List prepared transactions and heuristic outcomes", viewer, (*api).listTransactions, nil, listOf{"transactions", Transaction{}}, ""},
		{"POST /api/v1/transactions/{action}", "commit, rollback or forget one in its owner's place", manager, (*api).decideTransaction, nil, Outcome{}, "user xid"},
		{"GET /api/v1/outcomes/{id}", "Tell where the transaction token/n stands, and decide nothing", viewer, (*api).peek, nil, Outcome{}, ""},
		{"GET /api/v1/users", "List users", viewer, (*api).listUsers, nil, listOf{"users", User{}}, ""},
		{"PUT /api/v1/users/{name}", "Make a user, or set its password; with If-None-Match: * only make it", manager, (*api).putUser, passwordBody{}, Done{}, ""},
		{"DELETE /api/v1/users/{name}", "Delete a user, and end its connections", manager, (*api).deleteUser, nil, Done{}, ""},
		{"PUT /api/v1/users/{name}/password", "Change a password", manager, (*api).changePassword, passwordBody{}, Done{}, ""},
		{"GET /api/v1/users/{name}/access", "Read a user's roles, grants and limits", viewer, (*api).readAccess, nil, Access{}, ""},
		{"PUT /api/v1/users/{name}/access", "Say them anew; connections that lose a right end", manager, (*api).putAccess, Access{}, Done{}, ""},
		{"GET /api/v1/users/{name}/rights", "Tell which rights a user has to an address, and by which grants", viewer, (*api).testRights, nil, listOf{"grants", Granted{}}, "address"},
		{"POST /api/v1/users/{name}/tokens/{id}", "Make a token for this API, in the place of one of that name", manager, (*api).makeAPIToken, lifetimeBody{}, Token{}, ""},
		{"DELETE /api/v1/users/{name}/tokens/{id}", "Revoke it", manager, (*api).deleteAPIToken, nil, Done{}, ""},
		{"GET /api/v1/roles", "List roles", viewer, (*api).listRoles, nil, listOf{"roles", Role{}}, ""},
		{"GET /api/v1/roles/{name}", "Read a role's grants", viewer, (*api).readAccess, nil, Access{}, ""},
		{"PUT /api/v1/roles/{name}", "Make a role, or say its grants anew", manager, (*api).putAccess, Access{}, Done{}, ""},
		{"DELETE /api/v1/roles/{name}", "Delete a role that nobody has", manager, (*api).deleteRole, nil, Done{}, ""},
		{"GET /api/v1/backup", "Make a backup (docs/format/backup.md)", manager, (*api).backup, nil, stream("application/octet-stream"), "rate stale"},
		{"GET /api/v1/cluster", "List the members", viewer, (*api).showCluster, nil, Cluster{}, ""},
		{"POST /api/v1/cluster/tokens", "Make a token with which a node joins", manager, (*api).makeToken, joinBody{}, JoinToken{}, ""},
		{"POST /api/v1/cluster/remove", "Let members leave", manager, (*api).removeMembers, removeBody{}, map[string][]uint64{}, ""},
		{"POST /api/v1/cluster/finalize", "Raise the feature level", manager, (*api).finalize, nil, Finalized{}, ""},
		{"POST /api/v1/cluster/set-time", "Set civil time", manager, (*api).setTime, timeBody{}, TimeSet{}, ""},
		{"POST /api/v1/cluster/transfer", "Move leadership to a node", manager, (*api).transfer, transferBody{}, map[string]uint64{}, ""},
		{"POST /api/v1/cluster/step-down", "Move leadership to another node", manager, (*api).stepDown, nil, map[string]uint64{}, ""},
		{"GET /api/v1/node", "Tell of this node's service to clients", viewer, (*api).showService, nil, NodeService{}, ""},
		{"GET /api/v1/node/sessions", "List the sessions of this node's clients", viewer, (*api).listActivity, nil, listOf{"sessions", Session{}}, ""},
		{"GET /api/v1/node/links", "List their senders, receivers and browsers", viewer, (*api).listActivity, nil, listOf{"links", Link{}}, ""},
		{"GET /api/v1/node/transactions", "List their open transactions", viewer, (*api).listActivity, nil, listOf{"transactions", OpenTransaction{}}, ""},
		{"GET /api/v1/node/quorum", "Tell whether this node may stop", viewer, (*api).quorum, nil, Quorum{}, ""},
		{"POST /api/v1/node/drain", "Move clients and leadership away", manager, (*api).drain, overBody{}, NodeService{}, ""},
		{"POST /api/v1/node/revive", "End a drain", manager, (*api).revive, nil, NodeService{}, ""},
		{"POST /api/v1/node/rebalance", "Close the connections above the average", manager, (*api).rebalance, overBody{}, Rebalanced{}, ""},
		{"GET /api/v1/node/config", "List the settings in force, with their origins", viewer, (*api).listSettings, nil, listOf{"settings", Setting{}}, ""},
		{"POST /api/v1/reload", "Read this node's settings again, all or nothing", manager, (*api).reload, nil, Reloaded{}, ""},
		{"GET /api/v1/node/events", "List this node's last 1,000 events", viewer, (*api).listEvents, nil, listOf{"events", events.Event{}}, ""},
		{"GET /api/v1/node/goroutines", "Tell what the goroutines do", viewer, (*api).goroutines, nil, stream("text/plain"), ""},
	}
}
