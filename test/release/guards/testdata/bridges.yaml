- statement: Changing a bridge needs `manage`
  tests:
    - 'test/operations/guides: TestAccessTableOfTheAPI'
  edits:
    - in: admin api.mount
      find: paths[path][method] = &op
      run: if op.route == "PUT /api/v1/bridges/{name}" { op.need.to = toEach }

- statement: With `amqps://`, a bridge verifies
  tests:
    - 'test/operations/bridge: TestBridgeLogsInAndHidesItsPassword'
  edits:
    - in: bridge/host dial
      find: secure := tlsconn.Client
      run: cfg.InsecureSkipVerify = true
    - in: gateway gives
      run: return true

- statement: It sends the password itself only over TLS
  tests:
    - 'internal/bridge/host: TestPasswordIsSentInClearOnlyWhereAllowed'
  edits:
    - in: bridge/host elsewhere
      run: return false

- statement: Another user can take over a bridge's end only
  tests:
    - 'internal/broker/state: TestOnlyItsKeyPassesABridgesEndToAnotherUser'
    - 'internal/broker/state: TestBridgesEndWithoutAKeyPassesToNobody'
  edits:
    - in: broker/state findClaim
      find: k.secret == secret
      use: true
      fails: [TestOnlyItsKeyPassesABridgesEndToAnotherUser]
    - in: broker/state findClaim
      find: secret.IsZero()
      use: false
      fails: [TestBridgesEndWithoutAKeyPassesToNobody]

- statement: With `--secret`, the password stays in a file
  tests:
    - 'test/operations/security: TestBridgeMovesFromAStoredPasswordToASecret'
  edits:
    - in: admin checkBridgePassword
      find: a.HasBridgeSecrets()
      use: false

- statement: A bridge can name no file outside that directory
  tests:
    - 'test/operations/security: TestBridgeMovesFromAStoredPasswordToASecret'
    - 'internal/config: TestBridgeSecretsMayNotIncludeTheNodesOwnFiles'
  edits:
    - in: admin/adminapi BridgeSpec.Parse
      find: apivalue.IsName(s.Secret)
      use: true
      fails: [TestBridgeMovesFromAStoredPasswordToASecret]
    - in: config sharesBridgeSecrets
      run: return ""
      fails: [TestBridgeSecretsMayNotIncludeTheNodesOwnFiles]
