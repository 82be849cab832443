package gatewaytest

import (
	"maps"
	"slices"
	"testing"
)

// cases are named for Driver.Unsupported and for go test -run.
var cases = map[string]func(*node){
	"transactions/commit is atomic":                 commitIsAtomic,
	"transactions/rollback undoes everything":       rollbackUndoesEverything,
	"transactions/commit waits for the log":         commitWaitsForTheLog,
	"transactions/refused send fails the commit":    refusedSendFailsTheCommit,
	"transactions/lost connection rolls back":       lostConnectionRollsBack,
	"transactions/prepared outlives its connection": preparedOutlivesItsConnection,
	"outcomes/send waits for the log":               sendWaitsForTheLog,
	"outcomes/lost answer is found":                 lostAnswerIsFound,
	"outcomes/rolled back is final":                 rolledBackIsFinal,
	"redelivery/only failures count":                onlyFailuresCount,
	"redelivery/close returns in order":             closeReturnsInOrder,
	"redelivery/close waits for the log":            closeWaitsForTheLog,
	"redelivery/unwritten is not a failure":         unwrittenIsNotAFailure,
	"redelivery/stuck socket gives way":             stuckSocketGivesWay,
	"reading/drain waits for the log":               drainWaitsForTheLog,
	"reading/browsing takes nothing":                browsingTakesNothing,
	"fencing/old connection changes nothing":        oldConnectionChangesNothing,
	"fencing/no delivery without a lease":           noDeliveryWithoutALease,
	"fencing/no delivery after the epoch":           noDeliveryAfterTheEpoch,
	"fencing/cut-off node closes":                   cutOffNodeCloses,
	"wind-down/idle consumer":                       idleConsumerMovesAtOnce,
	"wind-down/resuming client":                     resumingClientMovesAtOnce,
	"wind-down/held message":                        heldMessageIsFinishedFirst,
	"wind-down/open transaction":                    openTransactionCommitsFirst,
	"wind-down/prepared transaction":                preparedTransactionIsDecidedFirst,
	"wind-down/batch":                               batchIsFilledFirst,
	"wind-down/time is up":                          moveEndsTheWait,
	"idle/connection is not ticked":                 idleConnectionIsNotTicked,
	"idle/cut-off node closes":                      cutOffNodeClosesAnIdleConnection,
	"idle/lag withdraws credit for a while":         lagWithdrawsAnIdleConsumersCredit,
	"idle/buffers are shed":                         idleConnectionShedsItsBuffers,
	"permissions/each action is checked":            eachActionIsChecked,
	"permissions/denial waits for a barrier":        denialWaitsForABarrier,
	"permissions/stale denial is never sent":        staleDenialIsNeverSent,
	"permissions/revocation closes":                 revocationCloses,
	"refusals/each is noted":                        eachRefusalIsNoted,
	"refusals/ordinary work notes none":             ordinaryWorkNotesNoRefusal,
	"limits/idle transaction":                       idleTransactionExpires,
	"limits/work after a time-out":                  workAfterATimeoutFailsOnce,
	"limits/forgotten work after a time-out":        forgottenWorkAfterATimeoutReturns,
	"limits/long transaction":                       longTransactionExpires,
	"limits/transaction memory":                     transactionMemoryIsLimited,
	"limits/message size":                           messageSizeIsLimited,
	"limits/links":                                  linksAreLimited,
	"limits/full queue holds only its sends":        fullQueueHoldsOnlyItsSends,
	"limits/full target holds only its sends":       fullTargetHoldsOnlyItsSends,
	"limits/full target holds only its commits":     fullTargetHoldsOnlyItsCommits,
	"limits/overfull target holds its senders":      overfullTargetHoldsItsSenders,
	"limits/full queue holds only its commits":      fullQueueHoldsOnlyItsCommits,
	"limits/full cluster":                           fullClusterRefusesSends,
	"shortage/heaviest address waits first":         heaviestAddressWaitsFirst,
	"shortage/worker drains":                        workerDrainsAFullCluster,
	"shortage/worker without transactions drains":   plainWorkerDrainsAFullCluster,
	"shortage/worker requeues":                      workerRequeuesInAFullCluster,
	"shortage/growing worker pauses":                growingWorkerPauses,
	"shortage/exhausted disk":                       exhaustedDiskStopsWorkers,
	"shortage/worker at its quota":                  workerOverdrawsItsQuota,
	"memory/senders take turns":                     sendersTakeTurns,
	"memory/stalled sender":                         stalledSenderGivesWay,
	"memory/stalled transaction":                    stalledTransactionGivesWay,
	"memory/stalled worker":                         stalledWorkerKeepsMessagesUntilItIsIdle,
	"memory/busy transaction":                       busyTransactionKeepsItsTurn,
	"memory/consumers take turns":                   consumersTakeTurns,
	"memory/stalled consumer":                       stalledConsumerGivesWay,
	"memory/held sender":                            heldSenderKeepsNoMemory,
	"memory/message that never fits":                oversizeMessageIsRefused,
	"limits/backlog":                                backlogWithholdsCredit,
}

// Run runs every case as a subtest, each on a new broker.
func Run(t *testing.T, driver Driver) {
	for name := range driver.Unsupported {
		if cases[name] == nil {
			t.Errorf("the driver skips %q, which is not a case", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			if reason, ok := driver.Unsupported[name]; ok {
				t.Skip(reason)
			}
			t.Parallel()
			n := newNode(t, driver)
			cases[name](n)
			n.close()
		})
	}
}
