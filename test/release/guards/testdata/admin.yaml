- statement: The [admin API]
  tests:
    - 'test/operations/guides: TestAPIAcceptsOnlyValidTokensAndCertificates'
    - 'internal/admin: TestListenRefusesOpenAddress'
  edits:
    - in: admin resolve
      find: a.Dev
      use: r.TLS == nil
      fails: [TestAPIAcceptsOnlyValidTokensAndCertificates]
    - in: admin identify
      find: subtle.ConstantTimeCompare(t.Hash[:], sum[:])
      use: 1
      fails: [TestAPIAcceptsOnlyValidTokensAndCertificates]
    - in: admin Listen
      find: a.IP.IsLoopback()
      use: true
      fails: [TestListenRefusesOpenAddress]

- statement: '`admin.token` is refused over TLS'
  tests:
    - 'internal/admin: TestOverTLSTheCookieIsSecureAndTheNodesTokenIsRefused'
  edits:
    - in: admin resolve
      find: r.TLS == nil
      use: true

- statement: At a listener's connection limit
  tests:
    - 'internal/admin: TestConnectionLimitDisplacesUnauthenticatedClients'
  edits:
    - in: admin limitedListener.add
      find: x.authenticated.Load()
      use: false

- statement: The [console]
  tests:
    - 'internal/admin: TestASessionHasItsUsersPermissions'
    - 'internal/admin: TestGuessingPasswordsIsSlowedDown'
  edits:
    - in: admin resolve
      run: 'if c.user != "" { return caller{name: c.user, permit: command.BuiltinRoles[command.RoleAdmin]}, nil }'
      fails: [TestASessionHasItsUsersPermissions]
    - in: security/auth Lockout.Allow
      run: return nil
      fails: [TestGuessingPasswordsIsSlowedDown]

- statement: A session needs both a cookie and a random header value
  tests:
    - 'internal/admin: TestASessionNeedsBothItsCookieAndItsHeader'
  edits:
    - in: admin sessionStore.find
      find: r.Header.Get(CSRFHeader)
      use: x.csrf
    - in: admin sessionStore.find
      find: for _, cookie := range
      run: for _, x := range s.byHash { if x.csrf == r.Header.Get(CSRFHeader) { return x } }
    - in: admin sessionStore.open
      find: var own
      run: csrf = "constant"

- statement: A session lasts at most 12 hours
  tests:
    - 'internal/admin: TestSessionsExpireAndAreBounded'
    - 'internal/admin: TestASessionEndsWithItsCredentials'
  edits:
    - in: admin sessionStore.open
      find: sessionLifetime
      use: 13 * time.Hour
      fails: [TestSessionsExpireAndAreBounded]
    - in: admin credentials.identify
      find: "!c.proved.LogsIn(&u.Keys)"
      use: false
      fails: [TestASessionEndsWithItsCredentials]
    - in: admin credentials.identify
      find: return caller{}
      run: 'if !ok { return caller{name: c.user} }'
      fails: [TestASessionEndsWithItsCredentials]
    - in: admin identify
      find: sum := sha256
      run: 'return caller{name: string(name), permit: v.Permit(string(name))}'
      fails: [TestASessionEndsWithItsCredentials]

- statement: A node without a majority cannot learn of those
  tests:
    - 'internal/admin: TestWithoutAMajorityAUserCanLogInAndView'
  edits:
    - in: admin resolve
      find: n.permission == command.PermView
      use: true

- statement: A browser's request from another origin is refused
  tests:
    - 'internal/admin: TestOtherSitesAreRefused'
    - 'internal/admin: TestRebindingAndCrossSiteRequestsAreRefused'
  edits:
    - in: admin Guard
      find: cross.Check(r)
      use: nil
      fails: [TestOtherSitesAreRefused]
    - in: admin Guard
      find: site == "same-site"
      use: false
      fails: [TestOtherSitesAreRefused]
    - in: admin Guard
      find: host != "localhost"
      use: false
      fails: [TestRebindingAndCrossSiteRequestsAreRefused]

- statement: The content security policy
  tests:
    - 'internal/console: TestEveryFileIsServedUnderTheSecurityPolicy'
    - 'internal/console: TestSecurityPolicyNamesNoSourceButTheNode'
  edits:
    - in: console ServeHTTP
      find: securityPolicy
      use: '""'
    - in: console ServeHTTP
      find: securityPolicy
      use: strings.Replace(securityPolicy, "script-src", "script-src 'unsafe-inline'", 1)
      fails: [TestSecurityPolicyNamesNoSourceButTheNode]
    - in: console ServeHTTP
      find: securityPolicy
      use: strings.Replace(securityPolicy, "frame-ancestors 'none'; ", "", 1)
      fails: [TestSecurityPolicyNamesNoSourceButTheNode]
