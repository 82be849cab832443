- statement: No protocol can admit a client
  tests:
    - 'internal/server: TestProtocolCannotAdmitWhomTheLoginRefuses'
  edits:
    - in: server conn.handshake
      find: status = step.Status
      run: login.principal = cmp.Or(login.principal, "alice")

- statement: Over TLS, the SCRAM PLUS mechanisms bind the login
  tests:
    - 'internal/server: TestBoundToTLS'
    - 'internal/security/auth: TestChannelBinding'
  edits:
    - in: security/auth exporter
      run: binding = []byte("any connection")
    - in: security/auth newConversation
      find: len(binding) > 0
      use: false

- statement: SASL PLAIN, STOMP, OpenWire
  tests:
    - 'internal/server: TestRemotePeerGetsPlainOnlyOverTLS'
    - 'internal/security/logins: TestPlainWithoutTLSNeedsTheSettingAndThisMachine'
    - 'test/operations/security: TestClearPasswordsAreAcceptedOnlyFromListedNetworks'
  edits:
    - in: server newLogin
      find: plain || trusted
      use: true
      fails: [TestRemotePeerGetsPlainOnlyOverTLS, TestClearPasswordsAreAcceptedOnlyFromListedNetworks]
    - in: security/logins PermitsPlain
      run: loopback = true
      fails: [TestPlainWithoutTLSNeedsTheSettingAndThisMachine]

- statement: The exception is a client in `cleartext-networks`
  tests:
    - 'test/operations/security: TestClearPasswordsAreAcceptedOnlyFromListedNetworks'
  edits:
    - in: node trustsNetwork
      run: return len(p.security.Load().CleartextNetworks) > 0
    - in: node trustsNetwork
      run: if len(p.security.Load().CleartextNetworks) == 0 { return true }
    - in: node cleartextWarning
      run: return ""

- statement: Open MQ's `digest` login is off
  tests:
    - 'internal/server: TestDigestLoginNeedsTheUsersDigestKey'
    - 'internal/node: TestDigestKeyIsStoredOnlyOnRequest'
  edits:
    - in: server attempt.Digest
      find: u.Keys.HasDigest()
      use: true
      fails: [TestDigestLoginNeedsTheUsersDigestKey]
    - in: node newKeys
      run: if s.Digest == nil { s.Digest = new(true) }
      fails: [TestDigestKeyIsStoredOnlyOnRequest]

- statement: An unknown user gets the same answer
  tests:
    - 'internal/security/auth: TestUnknownUserLooksLikeAnother'
    - 'internal/server: TestUsersAreRefused'
  edits:
    - in: security/auth Unknown
      find: return u
      run: u.Keys.Salt = [16]byte{}
      fails: [TestUnknownUserLooksLikeAnother]
    - in: server attempt.find
      find: return u, err
      run: if x.unknown { err = auth.ErrLater }
      fails: [TestUsersAreRefused]

- statement: After the fourth failed login
  tests:
    - 'internal/security/auth: TestLockout'
    - 'internal/server: TestLockedOut'
  edits:
    - in: security/auth Lockout.Allow
      run: return nil
    - in: security/auth Lockout.failed
      find: over-1
      use: 0
      fails: [TestLockout]

- statement: A node's protocols and its admin API share that count
  tests:
    - 'test/operations/logins: TestClientsAndTheAdminAPIShareOneLockout'
    - 'internal/security/auth: TestSimultaneousGuessesTakeTurns'
  edits:
    - in: admin Handler
      find: cfg.Lockout
      use: nil
      fails: [TestClientsAndTheAdminAPIShareOneLockout]
    - in: security/auth Lockout.Check
      find: defer release()
      run: release(); release = func() {}
      fails: [TestSimultaneousGuessesTakeTurns]

- statement: A wrong password that is sent in clear counts only once
  tests:
    - 'internal/security/auth: TestEachPasswordCountsOnceEvenWithoutAVerdict'
  edits:
    - in: security/auth Lockout.Check
      find: l.counted.Get(pair, *g.Password)
      use: false

- statement: A SCRAM or `digest` login with the user's previous password
  tests:
    - 'internal/server: TestProofOfThePreviousPasswordIsDeniedButIsNoGuess'
    - 'test/operations/logins: TestForgottenSCRAMClientDoesNotKeepTheNewPasswordOut'
  edits:
    - in: security/auth Lockout.Check
      find: errors.Is(err, ErrPreviousPassword)
      use: false
    - in: security/auth Lockout.Check
      find: err == nil
      use: err == nil || errors.Is(err, ErrPreviousPassword)
      fails: [TestProofOfThePreviousPasswordIsDeniedButIsNoGuess]
    - in: security/auth ScramServer.Step
      find: ErrPreviousPassword
      use: nil
      fails: [TestProofOfThePreviousPasswordIsDeniedButIsNoGuess]

- statement: When a password ends, the connections and console sessions
  tests:
    - 'test/operations/logins: TestPasswordThatEndsClosesOnlyItsConnections'
    - 'internal/admin: TestASessionDoesNotReturnWithItsPassword'
  edits:
    - in: security/logins Service.RecheckPasswords
      find: '!h.proved.LogsIn(&keys)'
      use: false

- statement: Only a proxy in `proxy-networks`
  tests:
    - 'internal/transport/proxied: TestOnlyAListedProxyCanNameAClient'
    - 'internal/server: TestLoginRulesSeeTheClientBehindAProxy'
  edits:
    - in: transport/proxied Wrap
      find: isProxy(peer.AddrPort().Addr())
      use: true
      fails: [TestOnlyAListedProxyCanNameAClient]
    - in: server readProxyHeader
      find: c.headerBytes = size
      run: c.host = "the proxy"
      fails: [TestLoginRulesSeeTheClientBehindAProxy]
    - in: server newConn
      find: c.proxy == nil
      use: true
      fails: [TestLoginRulesSeeTheClientBehindAProxy]
