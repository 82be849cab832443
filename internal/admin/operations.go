package admin

import (
	"net/http"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/events"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// operation is one method of one path.
type operation struct {
	// id is the OpenAPI operationId. Generated clients name a method after it, so a released one never changes.
	id string
	// route is a net/http pattern, including the method.
	route, summary string
	need           need
	handle         handler
	// in and out give the types of the request and response bodies. Each is nil, a value of the JSON type, a
	// listOf, a stream or a linesOf.
	in, out any
	// query lists the query parameters, separated by spaces. parameterDocs describes them.
	query string
}

// handler either writes the response or returns an error, which serve writes. See [withStatus].
type handler func(*api, http.ResponseWriter, *http.Request) error

// need is the permission that an operation requires. to is the name of the path wildcard that holds the
// address, or one of the constants below.
type need struct {
	permission command.Permission
	to         string
}

const (
	toCluster = command.ClusterAddress
	// toEach marks a list, of which the caller sees only the items on whose address it has the permission.
	toEach = "each"
	// toPattern marks an operation on the policy in the wildcard name. That of a subscription counts as its topic's.
	toPattern = "pattern"
	// toNothing marks an operation that needs no authentication.
	toNothing = "nothing"
)

// These types describe responses. listOf is a page of items under a key. stream is a body of that media type,
// which may take any time to send.
type (
	listOf struct {
		key  string
		item any
	}
	// clusterList is a listOf that also names the members that could not be asked.
	clusterList listOf
	// problemList is a listOf that also has the keys of ProblemReasons.
	problemList listOf
	stream      string
	// linesOf is a stream of lines of JSON, each of which has the type of one of these values.
	linesOf []any
)

var (
	public   = need{0, toNothing}
	viewer   = need{command.PermView, toCluster}
	manager  = need{command.PermManage, toCluster}
	viewEach = need{command.PermView, toEach}
)

func (n need) exceedsView() bool { return n.permission&^command.PermView != 0 }

func named(right command.Permission) need { return need{right, "name"} }

// op returns a row of the tables below. Its arguments are the fields of [operation], in order.
func op(id, route, summary string, n need, handle handler, in, out any, query string) operation {
	return operation{
		id: id, route: route, summary: summary, need: n, handle: handle, in: in, out: out, query: query,
	}
}

func operations() []operation {
	return slices.Concat(
		addressOperations(), statusOperations(), userOperations(), clusterOperations(), diagnosisOperations(),
		consoleOperations(), bridgeOperations(), routeOperations(), replayOperations(), scheduleOperations())
}

func addressOperations() []operation {
	view, manage := named(command.PermView), named(command.PermManage)
	viewPolicy, managePolicy := need{command.PermView, toPattern}, need{command.PermManage, toPattern}
	return []operation{
		op("listQueues", "GET /api/v1/queues", "List queues and topics",
			viewEach, (*api).listQueues, nil, listOf{"queues", adminapi.Queue{}}, ""),
		op("getQueue", "GET /api/v1/queues/{name}", "Read a queue or a topic",
			view, (*api).readQueue, nil, adminapi.Queue{}, "kind"),
		op("createQueue", "PUT /api/v1/queues/{name}", "Create a queue or topic if it does not exist",
			named(command.PermCreate), (*api).createQueue, nil, adminapi.Done{}, "kind routes"),
		op("deleteQueue", "DELETE /api/v1/queues/{name}", "Delete a queue or topic and its messages",
			named(command.PermDelete), (*api).deleteQueue, nil, adminapi.Done{}, "kind max-removed mark"),
		op("purgeQueue", "POST /api/v1/queues/{name}/purge", "Remove the messages that no consumer holds",
			manage, (*api).purgeQueue, nil, adminapi.Done{}, "kind max-removed mark"),
		op("pauseQueue", "PUT /api/v1/queues/{name}/pause", "Pause delivery from a queue or topic",
			manage, (*api).pauseQueue, nil, adminapi.Done{}, "kind"),
		op("resumeQueue", "DELETE /api/v1/queues/{name}/pause", "Resume delivery from a queue or topic",
			manage, (*api).pauseQueue, nil, adminapi.Done{}, "kind"),
		op("listRetries", "GET /api/v1/queues/{name}/retries",
			"Count the messages that wait for their next attempt; with browse, also list them with their groups",
			view, listRetries, nil, adminapi.WaitingRetries{}, "kind after on-hold"),
		op("retryNow", "POST /api/v1/queues/{name}/retries",
			"Retry waiting messages now; a dead letter of one also needs consume, and a new body for one on hold needs send",
			manage, retryNow, adminapi.RetryNow{}, adminapi.RetriedNow{}, "kind"),
		op("getDuplicateIDs", "GET /api/v1/queues/{name}/duplicates", "Show an address's duplicate IDs",
			view, (*api).showDuplicates, nil, adminapi.DuplicateIDs{}, "id"),
		op("clearDuplicateIDs", "DELETE /api/v1/queues/{name}/duplicates", "Clear an address's duplicate IDs",
			manage, (*api).clearDuplicates, nil, adminapi.Done{}, ""),
		op("browseMessages", "GET /api/v1/queues/{name}/messages",
			"Browse a batch of messages: one line each, then a line with the position at which to continue",
			named(command.PermBrowse), (*api).browse, nil, linesOf{adminapi.Message{}, adminapi.Slice{}},
			"incarnation after selector bodies since until newest-first subscription"),
		op("sendMessage", "POST /api/v1/queues/{name}/messages", "Send a message of up to 512 KiB",
			named(command.PermSend), (*api).send, adminapi.Send{}, adminapi.Done{}, ""),
		op("moveMessages", "POST /api/v1/queues/{name}/move",
			"Move, copy or remove waiting messages; also needs send on the destination. Erasing records needs manage",
			named(command.PermConsume), (*api).moveMessages, adminapi.Move{}, adminapi.Moved{}, "consumed"),
		op("createSubscription", "POST /api/v1/queues/{name}/subscriptions",
			"Create a durable subscription if it does not exist; for another user, also needs manage on $cluster",
			named(command.PermConsume), (*api).createSubscription, adminapi.NewSubscription{}, adminapi.CreatedSubscription{},
			""),
		op("deleteSubscription", "DELETE /api/v1/queues/{name}/subscriptions/{id}", "Delete a subscription",
			named(command.PermDelete), changeSubscription(command.SubscriptionDelete, "deleted"), nil, adminapi.Done{},
			"max-removed mark"),
		op("transferSubscription", "PUT /api/v1/queues/{name}/subscriptions/{id}/owner",
			"Hand a durable subscription with its messages to another user",
			manager, transferSubscription, adminapi.SubscriptionOwner{}, adminapi.Done{}, ""),
		op("purgeSubscription", "POST /api/v1/queues/{name}/subscriptions/{id}/purge",
			"Remove a subscription's waiting messages",
			manage, changeSubscription(command.SubscriptionPurge, "purged"), nil, adminapi.Done{}, "max-removed mark"),
		op("pauseSubscription", "PUT /api/v1/queues/{name}/subscriptions/{id}/pause", "Pause delivery from a subscription",
			manage, changeSubscription(command.SubscriptionPause, "paused"), nil, adminapi.Done{}, ""),
		op("resumeSubscription", "DELETE /api/v1/queues/{name}/subscriptions/{id}/pause",
			"Resume delivery from a subscription",
			manage, changeSubscription(command.SubscriptionResume, "resumed"), nil, adminapi.Done{}, ""),
		op("listHistories", "GET /api/v1/histories", "List the histories that have records, also those of deleted queues",
			viewEach, (*api).listHistories, nil, listOf{"histories", adminapi.QueueHistory{}}, ""),
		op("listDeadLetterTargets", "GET /api/v1/dead-letter-targets",
			"List the queues to which policies send dead letters, except those named DLQ.*",
			viewEach, listDeadLetterTargets, nil, listOf{"queues", adminapi.Queue{}}, ""),
		op("listSubscriptions", "GET /api/v1/subscriptions", "List the subscriptions of topics",
			viewEach, (*api).listSubscriptions, nil, listOf{"subscriptions", adminapi.Subscription{}}, ""),
		op("listConsumers", "GET /api/v1/consumers", "List consumers",
			viewEach, (*api).listConsumers, nil, listOf{"consumers", adminapi.Consumer{}}, ""),
		op("getAddressPolicy", "GET /api/v1/addresses/{name}/policy",
			"Show the policy settings for an address, whether or not it exists",
			viewPolicy, (*api).policyOf, nil, listOf{"settings", adminapi.Origin{}}, ""),
		op("listPolicies", "GET /api/v1/policies", "List policies, the least specific first",
			viewEach, (*api).listPolicies, nil, listOf{"policies", adminapi.Policy{}}, ""),
		op("getPolicy", "GET /api/v1/policies/{name}", "Read the policy of a pattern",
			viewPolicy, (*api).readPolicy, nil, adminapi.Policy{}, ""),
		op("putPolicy", "PUT /api/v1/policies/{name}",
			"Create or replace a policy; naming another address also needs send on it and consume on the pattern",
			managePolicy, (*api).putPolicy, adminapi.Settings{}, adminapi.Policy{}, ""),
		op("deletePolicy", "DELETE /api/v1/policies/{name}", "Delete a policy",
			managePolicy, (*api).deletePolicy, nil, adminapi.Done{}, ""),
	}
}

func statusOperations() []operation {
	return []operation{
		op("checkLive", "GET /livez", "Liveness probe: 503 if the node needs a restart",
			public, (*api).live, nil, adminapi.Health{}, ""),
		op("checkStarted", "GET /startupz", "Startup probe: 503 until the node has opened its data and found its cluster",
			public, (*api).started, nil, adminapi.Health{}, ""),
		op("checkReady", "GET /readyz", "Readiness probe: 503 if the node should not get clients",
			public, (*api).ready, nil, adminapi.Health{}, "exclude"),
		op("checkLeader", "GET /readyz/leader", "Readiness probe that also returns 503 unless the node is the leader",
			public, (*api).ready, nil, adminapi.Health{}, "exclude"),
		op("getMetrics", "GET /metrics", "Metrics for Prometheus",
			viewer, (*api).metrics, nil, stream("text/plain"), ""),
		op("getDetailedMetrics", "GET /metrics/detailed", "Per-queue metrics for more queues than /metrics includes",
			viewer, (*api).metrics, nil, stream("text/plain"), "queue"),
		op("getOpenAPI", "GET /api/v1/openapi.json", "Get this OpenAPI description",
			viewer, (*api).describe, nil, object{}, ""),
		op("getStatus", "GET /api/v1/status", "Show this node's status; works without a quorum",
			viewer, (*api).status, nil, adminapi.Status{}, ""),
		op("listConnections", "GET /api/v1/connections", "List the connections of all nodes",
			viewer, (*api).listConnections, nil, listOf{"connections", adminapi.Connection{}}, ""),
		op("closeConnection", "DELETE /api/v1/connections/{id}", "Close a connection",
			manager, (*api).closeConnection, nil, adminapi.Done{}, ""),
		op("listPreparedTransactions", "GET /api/v1/transactions", "List prepared transactions and heuristic outcomes",
			viewer, (*api).listTransactions, nil, listOf{"transactions", adminapi.Transaction{}}, ""),
		op("decideTransaction", "POST /api/v1/transactions/{action}",
			"Commit, roll back or forget a prepared transaction on behalf of its owner (action: commit, rollback, forget)",
			manager, (*api).decideTransaction, nil, adminapi.Outcome{}, "user xid"),
		op("getOutcome", "GET /api/v1/outcomes/{id}", "Show the state of transaction token/n without deciding it",
			viewer, (*api).showOutcome, nil, adminapi.Outcome{}, ""),
		op("listLeftovers", "GET /api/v1/leftovers", "List what each user's clients have left behind",
			viewer, (*api).listLeftovers, nil, listOf{"leftovers", adminapi.Leftovers{}}, ""),
		op("removeLeftovers", "DELETE /api/v1/leftovers/{name}",
			"Remove a batch of a user's leftovers; repeat it while more is true",
			manager, (*api).removeLeftovers, nil, adminapi.RemovedLeftovers{}, "idle"),
	}
}

func userOperations() []operation {
	return []operation{
		op("listUsers", "GET /api/v1/users", "List users, with their limits and usage",
			viewer, (*api).listUsers, nil, listOf{"users", adminapi.User{}}, ""),
		op("putUser", "PUT /api/v1/users/{name}", "Create a user or set its password; with If-None-Match: *, only create it",
			manager, (*api).putUser, adminapi.PasswordBody{}, adminapi.Done{}, "inherit"),
		op("deleteUser", "DELETE /api/v1/users/{name}", "Delete a user and close its connections",
			manager, (*api).deleteUser, nil, adminapi.Done{}, ""),
		op("changePassword", "PUT /api/v1/users/{name}/password", "Change a password",
			manager, (*api).changePassword, adminapi.PasswordBody{}, adminapi.Done{}, ""),
		op("discardOldPassword", "DELETE /api/v1/users/{name}/old-password", "End the password that retain_current has kept",
			manager, discardOldPassword, nil, adminapi.Done{}, ""),
		op("testLogin", "POST /api/v1/users/{name}/login-test",
			"Show each step of a login and the roles that it gives; changes nothing",
			manager, (*api).testLogin, adminapi.LoginTestBody{}, adminapi.LoginTest{}, ""),
		op("getUserAccess", "GET /api/v1/users/{name}/access", "Read a user's roles, grants and limits",
			viewer, (*api).readAccess, nil, adminapi.Access{}, ""),
		op("putUserAccess", "PUT /api/v1/users/{name}/access",
			"Replace a user's roles, grants and limits; connections that lose a permission are closed",
			manager, (*api).putAccess, adminapi.Access{}, adminapi.Done{}, ""),
		op("listUserPermissions", "GET /api/v1/users/{name}/permissions",
			"Show a user's permissions on an address, and the grants that give them",
			viewer, (*api).listGrants, nil, listOf{"grants", adminapi.Granted{}}, "address"),
		op("createAPIToken", "POST /api/v1/users/{name}/tokens/{id}", "Create an API token, replacing one of the same name",
			manager, (*api).createAPIToken, adminapi.LifetimeBody{}, adminapi.Token{}, ""),
		op("revokeAPIToken", "DELETE /api/v1/users/{name}/tokens/{id}", "Revoke an API token",
			manager, (*api).deleteAPIToken, nil, adminapi.Done{}, ""),
		op("listRoles", "GET /api/v1/roles", "List roles",
			viewer, (*api).listRoles, nil, listOf{"roles", adminapi.Role{}}, ""),
		op("getRole", "GET /api/v1/roles/{name}", "Read a role's grants",
			viewer, (*api).readAccess, nil, adminapi.Access{}, ""),
		op("putRole", "PUT /api/v1/roles/{name}", "Create a role or replace its grants",
			manager, (*api).putAccess, adminapi.Access{}, adminapi.Done{}, ""),
		op("deleteRole", "DELETE /api/v1/roles/{name}", "Delete a role that no user has",
			manager, (*api).deleteRole, nil, adminapi.Done{}, ""),
	}
}

func clusterOperations() []operation {
	return []operation{
		op("getBackup", "GET /api/v1/backup", "Download a backup (format: docs/format/backup.md)",
			manager, (*api).backup, nil, stream("application/octet-stream"), "rate stale"),
		op("recordBackup", "PUT /api/v1/backup/last", "Record that a backup is stored and verified",
			manager, (*api).recordBackup, adminapi.GoodBackup{}, adminapi.GoodBackup{}, ""),
		op("getCluster", "GET /api/v1/cluster", "List the members",
			viewer, (*api).showCluster, nil, adminapi.Cluster{}, ""),
		op("listSessions", "GET /api/v1/cluster/sessions", "List the sessions of all nodes' clients",
			viewer, (*api).listClusterActivity, nil, clusterList{"sessions", adminapi.Session{}}, ""),
		op("listLinks", "GET /api/v1/cluster/links", "List the senders, receivers and browsers of all nodes' clients",
			viewer, (*api).listClusterActivity, nil, clusterList{"links", adminapi.Link{}}, ""),
		op("listOpenTransactions", "GET /api/v1/cluster/transactions", "List the open transactions of all nodes' clients",
			viewer, (*api).listClusterActivity, nil, clusterList{"transactions", adminapi.OpenTransaction{}}, ""),
		op("listClusterResources", "GET /api/v1/cluster/resources", "List each node's memory and disk",
			viewer, (*api).listResources, nil, clusterList{adminapi.ResourcesList, adminapi.Resources{}}, "standbys inspect"),
		op("createJoinToken", "POST /api/v1/cluster/tokens", "Create a join token",
			manager, (*api).createJoinToken, adminapi.JoinBody{}, adminapi.JoinToken{}, ""),
		op("removeMembers", "POST /api/v1/cluster/remove", "Remove members",
			manager, (*api).removeMembers, adminapi.RemoveBody{}, adminapi.Leaving{}, ""),
		op("switchOver", "POST /api/v1/cluster/switchover", "Start to move the votes to a site",
			manager, (*api).switchover, adminapi.SwitchoverBody{}, adminapi.SwitchoverBody{}, ""),
		op("planPromotion", "GET /api/v1/node/promotion", "Show what promoting this standby's site would keep and lose",
			viewer, (*api).promotion, nil, adminapi.Promotion{}, ""),
		op("promoteSite", "POST /api/v1/node/promotion", "Promote this standby's site, which can lose confirmed messages",
			manager, (*api).promotion, nil, adminapi.Promotion{}, ""),
		op("finalizeCluster", "POST /api/v1/cluster/finalize", "Raise the feature level",
			manager, (*api).finalize, nil, adminapi.Finalized{}, ""),
		op("setClusterTime", "POST /api/v1/cluster/set-time", "Set the cluster's wall-clock time",
			manager, (*api).setTime, adminapi.TimeBody{}, adminapi.TimeSet{}, ""),
		op("transferLeadership", "POST /api/v1/cluster/transfer", "Move leadership to a node",
			manager, (*api).transfer, adminapi.TransferBody{}, adminapi.Leader{}, ""),
		op("stepDown", "POST /api/v1/cluster/step-down", "Move leadership to another node",
			manager, (*api).stepDown, nil, adminapi.Leader{}, ""),
		op("getNode", "GET /api/v1/node", "Show whether this node is drained, and its client count",
			viewer, (*api).showService, nil, adminapi.NodeService{}, ""),
		op("listNodeSessions", "GET /api/v1/node/sessions", "List the sessions of this node's clients",
			viewer, (*api).listActivity, nil, listOf{"sessions", adminapi.Session{}}, ""),
		op("listNodeLinks", "GET /api/v1/node/links", "List the senders, receivers and browsers of this node's clients",
			viewer, (*api).listActivity, nil, listOf{"links", adminapi.Link{}}, ""),
		op("listNodeTransactions", "GET /api/v1/node/transactions", "List the open transactions of this node's clients",
			viewer, (*api).listActivity, nil, listOf{"transactions", adminapi.OpenTransaction{}}, ""),
		op("getQuorum", "GET /api/v1/node/quorum", "Show whether this node can stop without losing the quorum",
			viewer, (*api).quorum, nil, adminapi.Quorum{}, ""),
		op("drainNode", "POST /api/v1/node/drain", "Drain this node: move its clients and leadership away",
			manager, (*api).drain, adminapi.OverBody{}, adminapi.NodeService{}, ""),
		op("undrain", "POST /api/v1/node/undrain", "Undrain this node, or another",
			manager, (*api).undrain, nil, adminapi.NodeService{}, "node"),
		op("rebalanceNode", "POST /api/v1/node/rebalance",
			"Close this node's connections in excess of the cluster's average",
			manager, (*api).rebalance, adminapi.OverBody{}, adminapi.Rebalanced{}, ""),
		op("listSettings", "GET /api/v1/node/config", "List the current settings and their sources",
			viewer, (*api).listSettings, nil, listOf{"settings", adminapi.Setting{}}, ""),
		op("reloadSettings", "POST /api/v1/reload", "Reload this node's settings; nothing changes if any is invalid",
			manager, (*api).reload, nil, adminapi.Reloaded{}, ""),
		op("listEvents", "GET /api/v1/node/events", "List this node's last 1,000 events",
			viewer, (*api).listEvents, nil, listOf{"events", events.Event{}}, ""),
		op("getGoroutines", "GET /api/v1/node/goroutines", "Dump the goroutines' stack traces",
			viewer, (*api).goroutines, nil, stream("text/plain"), ""),
	}
}
