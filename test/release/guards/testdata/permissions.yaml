- statement: A user can do only what it has been granted
  tests:
    - 'internal/protocol/amqp/frontend: TestUsersStayWithinTheirGrants'
    - 'internal/protocol/core/frontend: TestUsersStayWithinTheirGrants'
    - 'internal/protocol/openmq/frontend: TestUsersStayWithinTheirGrants'
    - 'internal/protocol/openwire/frontend: TestUsersStayWithinTheirGrants'
    - 'internal/protocol/stomp/frontend: TestUsersStayWithinTheirGrants'
    - 'internal/admin: TestUsersStayWithinTheirGrants'
  edits:
    - in: gateway gives
      run: return true
      fails: ['amqp/frontend: TestUsersStayWithinTheirGrants', 'core/frontend: TestUsersStayWithinTheirGrants']
    - in: gateway gives
      run: if right == command.PermSend { return true }
      fails: ['openmq/frontend: TestUsersStayWithinTheirGrants', 'stomp/frontend: TestUsersStayWithinTheirGrants']
    - in: gateway gives
      run: if right == command.PermConsume { return true }
      fails: ['openwire/frontend: TestUsersStayWithinTheirGrants']
    - in: admin metBy
      find: n.to == toEach
      use: true
      fails: ['admin: TestUsersStayWithinTheirGrants']

- statement: Revoking a permission
  tests:
    - 'test/operations/guides: TestPermissionsAndLimitsApplyToConnectedClients'
  edits:
    - in: broker/state losesPermission
      run: return false

- statement: A policy cannot give its author messages
  tests:
    - 'internal/admin: TestPolicyChangesStayWithinTheAuthorsRights'
  edits:
    - in: admin checkSource
      find: mayRead(author, source)
      use: true
    - in: admin checkSource
      find: reachesTemporary(source)
      use: false

- statement: Nor can a [route]
  tests:
    - 'internal/admin: TestRouteChangesStayWithinTheAuthorsRights'
    - 'internal/broker/state: TestRouteIsSuspendedWhileItsOwnerLacksAPermission'
  edits:
    - in: admin unlessManager
      run: return ""
      fails: [TestRouteChangesStayWithinTheAuthorsRights]
    - in: broker/state routeTable.affectedBy
      run: return nil
      fails: [TestRouteIsSuspendedWhileItsOwnerLacksAPermission]

- statement: A user's route gets no message
  tests:
    - 'internal/admin: TestUsersRoutesTakeNothingFromTheClustersInAnyOrder'
    - 'internal/broker/state: TestOwnerOfARouteIsTheSenderOfWhatItPassesOn'
  edits:
    - in: broker/state indexSource
      find: rt.cluster.has(command.ClusterRoutesFirst)
      use: false
      fails: [TestUsersRoutesTakeNothingFromTheClustersInAnyOrder]
    - in: broker/state routeTable.offer
      find: rt.cluster.has(command.RouteOwnerIsSender)
      use: false
      fails: [TestOwnerOfARouteIsTheSenderOfWhatItPassesOn]

- statement: By default, only a user who manages the cluster
  tests:
    - 'test/operations/security: TestNoSenderCanPoseAsAnother'
    - 'internal/broker/state: TestFalseSenderIsReplacedByDefault'
  edits:
    - in: broker/state hasFalseSender
      run: return false

- statement: With the policy setting [`stamp-sender`]
  tests:
    - 'test/operations/security: TestNoSenderCanPoseAsAnother'
    - 'test/clients/features: TestEveryJMSClientReadsTheRealSender'
    - 'internal/broker/state: TestEveryWayInStampsTheSender'
    - 'internal/broker/state: TestEachUserOfAnXABranchIsTheSenderOfItsOwnMessages'
  edits:
    - in: broker/state stamps
      run: return false
      fails: [TestNoSenderCanPoseAsAnother, TestEveryJMSClientReadsTheRealSender, TestEveryWayInStampsTheSender]
    - in: broker/state senderRuns.userOf
      run: return owner
      fails: [TestEachUserOfAnXABranchIsTheSenderOfItsOwnMessages]

- statement: A false name cannot reach such an address
  tests:
    - 'internal/broker/state: TestClaimedSenderDoesNotEnterAStampingQueue'
  edits:
    - in: broker/state admitFrom
      find: am.policies.rulesOf(to).stampSender
      use: false

- statement: An OpenWire client learns the names
  tests:
    - 'internal/protocol/openwire/frontend: TestTemporaryQueueIsAnnouncedOnlyToItsUserAndToPermittedOnes'
  edits:
    - in: gateway onTemporaries
      find: c.access.has(command.PermConsume, advisory)
      use: true
