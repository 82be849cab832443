package state

// addHandlers gives each kind of command its check step and its change step (handler.go). Only Part has no row:
// applyRecord joins the parts, and executes the command that they hold.
func (m *Machine) addHandlers() {
	rows := []handler{
		// Connections and sessions.
		on(m.sessions.checkConnOpen, m.sessions.changeConnOpen),
		on(always, m.sessions.changeConnEnd),
		on(m.sessions.checkSessionOpen, m.sessions.changeSessionOpen),
		on(m.sessions.checkSessionEnd, m.sessions.changeSessionEnd),
		on(m.sessions.checkTokenOpen, m.sessions.changeTokenOpen),
		answered(m.entry, m.sessions.checkTokenClose, m.sessions.changeTokenClose),
		answered(m.entry, neverRefused, m.sessions.changeLeftoversRemove),
		answered(m.entry, neverRefused, m.sessions.changeFence),

		// Transactions.
		on(m.transactions.checkCommit, m.transactions.changeOnePhase),
		on(m.transactions.checkPrepare, m.transactions.changePrepare),
		on(m.transactions.checkBranch, m.transactions.changeBranch),
		on(m.transactions.checkRollback, m.transactions.changeRollback),
		on(m.sessions.checkOutcome, m.sessions.changeOutcome),

		// Consumers.
		on(m.checkLinkOpen, m.endpoints.changeLinkOpen),
		on(checkLinkEnd, m.endpoints.changeLinkEnd),
		on(m.sessions.checkLinkAbandon, m.sessions.changeLinkAbandon),
		on(checkAllow, m.endpoints.changeAllow),
		on(checkWithdraw, m.endpoints.changeWithdraw),
		on(checkSettle, m.dispatcher.changeSettle),
		on(checkForget, m.dispatcher.changeForget),

		// Senders.
		on(m.checkSenderOpen, m.endpoints.changeSenderOpen),
		on(checkSenderEnd, m.endpoints.changeSenderEnd),
		on(m.senders.checkSend, m.senders.changeSend),
		on(checkSendForget, m.senders.changeSendForget),
		on(checkSendSkip, m.senders.changeSendSkip),

		// A client's requests about names.
		answered(m.entry, m.clients.checkClaim, m.catalog.changeClaim),
		answered(m.entry, m.catalog.checkTemporaryCreate, m.catalog.changeTemporaryCreate),
		answered(m.entry, m.catalog.checkAddressDelete, m.catalog.changeAddressDelete),
		answered(m.entry, m.catalog.checkDeclare, m.catalog.changeDeclare),
		answered(m.entry, m.catalog.checkDrop, m.catalog.changeDrop),
		answered(m.entry, neverRefused, m.catalog.changeTemporaryWatch),
		answered(m.entry, neverRefused, m.catalog.queryAddress),
		answered(m.entry, neverRefused, m.catalog.querySubscription),

		// Addresses and their messages.
		on(m.catalog.checkQueueCreate, m.catalog.changeQueueCreate),
		on(m.operator.checkQueueDelete, m.jobs.changeQueueDelete),
		on(m.operator.checkQueuePurge, m.jobs.changeQueuePurge),
		answered(m.entry, m.operator.checkQueuePause, m.operator.changeQueuePause),
		answered(m.entry, m.subscriptions.checkCreate, m.operator.changeSubscriptionCreate),
		answered(m.entry, m.operator.checkSubscriptionChange, m.operator.changeSubscriptionChange),
		answered(m.entry, m.operator.checkSubscriptionTransfer, m.operator.changeSubscriptionTransfer),
		answered(m.entry, m.operator.checkPublish, m.operator.changePublish),
		on(unlessRefused(m.operator.checkMove), m.operator.changeMove),
		answered(m.entry, m.dispatcher.checkBackoffEnd, m.dispatcher.changeBackoffEnd),
		answered(m.entry, m.operator.checkReplayBegin, m.operator.changeReplayBegin),
		answered(m.entry, m.operator.checkReplayStep, m.operator.changeReplayStep),
		on(m.duplicates.checkDuplicatesClear, m.duplicates.changeDuplicatesClear),
		on(m.operator.checkPolicyPut, m.operator.changePolicyPut),
		on(m.operator.checkPolicyDelete, m.operator.changePolicyDelete),

		// Users.
		on(m.access.checkUserPut, m.access.changeUserPut),
		on(m.access.checkUserDelete, m.operator.changeUserDelete),
		on(unlessRefused(m.access.checkAccessPut), m.operator.changeAccessPut),
		on(unlessRefused(m.operator.checkExternalUserPut), m.operator.changeExternalUserPut),
		answered(m.entry, m.sessions.checkConnClose, m.sessions.changeConnClose),

		// Routes.
		answered(m.entry, m.operator.checkRoutePut, m.operator.changeRoutePut),
		answered(m.entry, m.operator.checkRouteDelete, m.operator.changeRouteDelete),

		// Schedules.
		answered(m.entry, m.operator.checkSchedulePut, m.operator.changeSchedulePut),
		answered(m.entry, m.operator.checkScheduleChange, m.operator.changeSchedule),
		on(m.operator.checkScheduleAdvance, m.operator.changeScheduleAdvance),

		// Bridges.
		answered(m.entry, m.operator.checkBridgePut, m.operator.changeBridgePut),
		answered(m.entry, m.operator.checkBridgeChange, m.operator.changeBridge),
		answered(m.entry, neverRefused, m.operator.changeBridgeReport),
		on(m.endpoints.checkBridgeClaim, m.endpoints.changeBridgeClaim),

		// The cluster.
		on(m.members.checkTokenPut, m.members.changeTokenPut),
		on(m.members.checkMemberAdd, m.members.changeMemberAdd),
		on(m.members.checkMemberRemove, m.members.changeMemberRemove),
		on(m.members.checkSwitchover, m.members.changeSwitchover),
		on(m.operator.checkFinalize, m.operator.changeFinalize),
		on(m.cluster.checkSetTime, m.operator.changeSetTime),
		answered(m.entry, m.cluster.checkBackupRecord, m.cluster.changeBackupRecord),

		// The leader's system commands.
		on(m.members.checkClusterInit, m.members.changeClusterInit),
		on(m.members.checkNodeUp, m.members.nodeUp),
		on(m.members.checkNodeDown, m.members.changeNodeDown),
		on(m.members.checkNodeRoom, m.members.changeNodeRoom),
		on(m.members.checkDigest, m.members.noteDigest),
		on(m.members.checkMemberGone, m.members.changeMemberGone),
		on(always, m.changeTick),
	}
	m.handlers = byKind(append(rows, m.nextHandlers()...))
}
