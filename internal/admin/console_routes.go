package admin

import (
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/security/openid"
)

// consoleOperations are the operations that the web console needs beyond those of the command line.
func consoleOperations() []operation {
	view, browse := named(command.PermView), named(command.PermBrowse)
	return []operation{
		op("logIn", "POST /api/v1/session", "Log in with a password or a token, and get a session cookie",
			public, (*api).logIn, adminapi.Login{}, adminapi.Identity{}, ""),
		op("getIdentity", "GET /api/v1/session", "Show who the caller is, and its permissions",
			public, (*api).showIdentity, nil, adminapi.Identity{}, "address"),
		op("beginSignOn", "POST /api/v1/session/sign-on",
			"Begin a single sign-on; the browser then visits the URL in the answer",
			public, (*api).beginSignOn, adminapi.SignOnBody{}, openid.SignOn{}, ""),
		op("logOut", "DELETE /api/v1/session", "Log out",
			public, (*api).logOut, nil, adminapi.Identity{}, ""),

		op("getOverview", "GET /api/v1/overview", "Sum up the cluster's health as this node sees it; works without a quorum",
			viewer, showOverview, nil, adminapi.Overview{}, ""),
		op("getSamples", "GET /api/v1/samples", "Get the cluster's rates and totals for up to an hour",
			viewer, showSamples, nil, adminapi.History{}, "last"),
		op("getQueueSamples", "GET /api/v1/queues/{name}/samples", "Get an address's rates and depth for up to an hour",
			view, showSamples, nil, adminapi.History{}, "last"),
		op("listQueueRates", "GET /api/v1/queue-rates", "List queues and topics with their current message rates",
			viewEach, listQueueRates, nil, listOf{"queues", adminapi.QueueRate{}}, ""),
		op("listClusterEvents", "GET /api/v1/cluster/events", "List the last 1,000 events of each node, the newest first",
			viewer, (*api).listClusterActivity, nil, clusterList{"events", adminapi.NodeEvent{}}, ""),

		op("listMessagePreviews", "GET /api/v1/queues/{name}/previews", "Browse a page of messages, each summarized as text",
			browse, listPreviews, nil, adminapi.Previews{},
			"incarnation after selector page-size since until newest-first subscription"),
		op("getMessagePreview", "GET /api/v1/queues/{name}/previews/{id}",
			"Read the message at position id, with a part of its body",
			browse, showMessage, nil, adminapi.MessageDetail{}, "incarnation body-offset body-length subscription"),
		op("retryDeadLetters", "POST /api/v1/queues/{name}/retry",
			"Move dead letters back to where they came from; also needs view and browse, and view and send there",
			named(command.PermConsume), running(retryDeadLetters), adminapi.Retry{}, adminapi.Retried{}, ""),

		op("listPolicySettings", "GET /api/v1/policy-settings", "List the settings that a policy can have",
			viewEach, listPolicySettings, nil, listOf{"settings", adminapi.PolicySetting{}}, ""),
		op("previewPolicy", "POST /api/v1/policies/{name}/preview",
			"Check a policy, and estimate how many messages it would drop",
			need{command.PermManage, toPattern}, previewPolicy, adminapi.PolicyDraft{}, adminapi.PolicyPreview{}, ""),

		op("exportDefinitions", "GET /api/v1/definitions",
			"Export the queues, topics, policies, roles and users that the caller may view",
			viewer, running(exportDefinitions), nil, adminapi.Definitions{}, ""),
		op("diffDefinitions", "POST /api/v1/definitions/diff", "Show what applying definitions would change",
			manager, running(diffDefinitions), adminapi.Definitions{}, adminapi.Plan{}, ""),
		op("applyDefinitions", "POST /api/v1/definitions/apply", "Apply definitions; each change needs its own permission",
			manager, running(applyDefinitions), adminapi.Definitions{}, adminapi.Plan{}, ""),
	}
}
