- statement: By default, a listener without TLS is limited to loopback
  tests:
    - 'internal/config: TestServeFaults'
    - 'internal/server: TestRefusedListeners'
  edits:
    - in: config Loopback
      find: '!ip.IsLoopback()'
      use: false
      fails: [TestServeFaults]
    - in: server listener.bind
      find: cfg.Dev
      use: false
      fails: [TestRefusedListeners]
    - in: server listener.bind
      find: l.tls == nil && !cfg.Insecure
      use: false
      fails: [TestRefusedListeners]

- statement: A TLS listener accepts only TLS 1.3
  tests:
    - 'internal/security/certs: TestOldVersionsAreRefused'
    - 'test/operations/logins: TestNewClusterOffersPlainAndReloadsItsLoginSettings'
  edits:
    - in: security/certs Files.load
      find: f.TLS12
      use: true

- statement: A node refuses to serve other machines while it has no user
  tests:
    - 'internal/node: TestExposedListenerNeedsAUser'
  edits:
    - in: node users.check
      run: exposed = false

- statement: '`insecure-plaintext` allows listeners without TLS'
  tests:
    - 'internal/config: TestServeInsecure'
    - 'internal/server: TestSASLCannotBeBypassed'
  edits:
    - in: config checkAddresses
      find: a.flag == "listen" && s.Insecure
      use: false
      fails: [TestServeInsecure]
    - in: server withDefaults
      run: c.Dev = c.Dev || c.Insecure
      fails: [TestSASLCannotBeBypassed]

- statement: Only `--insecure-dev` opens a node to the network
  tests:
    - 'internal/config: TestOnlyInsecureDevOpensAnAnonymousNodeToTheNetwork'
  edits:
    - in: config checkInsecureDev
      find: f.Insecure && f.Dev
      use: false
    - in: config checkInsecureDev
      find: x.value != ""
      use: false

- statement: The client ports serve
  tests:
    - 'internal/server: TestEachPortServesItsProtocols'
    - 'internal/server: TestClientOfASwitchedOffProtocolIsRefusedByName'
  edits:
    - in: server recognise
      find: speaks != l.only
      use: false
      fails: [TestEachPortServesItsProtocols]
    - in: server recognise
      find: var why string
      run: at = max(at, 0)
      fails: [TestClientOfASwitchedOffProtocolIsRefusedByName]

- statement: Open MQ's port mapper needs no TLS or login
  tests:
    - 'internal/server: TestOtherMachinesGetOnlyThePortMapperWithoutTLS'
  edits:
    - in: server recognise
      find: l.directoryOnly
      use: false

- statement: A web page can open a WebSocket only
  tests:
    - 'internal/server: TestWebSocketOrigin'
  edits:
    - in: transport/websocket Accept
      run: origins = []string{"*"}
