- statement: Nodes without certificates talk only on loopback
  tests:
    - 'internal/config: TestServeFaults'
    - 'internal/cluster/peer: TestSecure'
    - 'internal/security/certs: TestPeerConfigurationsAreStrict'
    - 'internal/node: TestPeersNeedCertificates'
  edits:
    - in: config parsePeers
      find: Loopback("peers", addr)
      use: address("peers", addr)
      fails: [TestServeFaults]
    - in: config checkAddresses
      find: len(s.Peers) == 0
      use: true
      fails: [TestServeFaults]
    - in: node resolve
      find: config.Loopback("peer-listen", cfg.PeerListen)
      use: nil
      fails: [TestPeersNeedCertificates]
    - in: cluster/peer New
      run: config.Security = nil
      fails: [TestSecure]
    - in: security/certs base
      find: tls.VersionTLS13
      use: uint16(tls.VersionTLS12)
      fails: [TestPeerConfigurationsAreStrict]
    - in: security/certs peerServer
      find: tls.RequireAndVerifyClientCert
      use: tls.NoClientCert
      fails: [TestPeerConfigurationsAreStrict]

- statement: A node accepts only members of its cluster
  tests:
    - 'internal/cluster/peer: TestCertificateOfAnotherNode'
    - 'internal/cluster/peer: TestRemovedMember'
  edits:
    - in: cluster/peer Network.admit
      find: h.identity.Node != certified
      use: false
      fails: [TestCertificateOfAnotherNode]
    - in: security/certs Peers.Client
      find: id != Identity{p.id.Cluster, node}
      use: false
      fails: [TestCertificateOfAnotherNode]
    - in: cluster/peer checkMember
      run: return nil
      fails: [TestRemovedMember]

- statement: A new node needs a join token
  tests:
    - 'internal/node: TestJoinWithoutAValidTokenIsRefused'
    - 'internal/node: TestJoinCreatesAMemberAndUsesUpTheToken'
  edits:
    - in: broker/state changeTokenPut
      find: c.Expires
      use: c.Expires + 3_600_000
      fails: [TestJoinWithoutAValidTokenIsRefused]
    - in: node joinHandler.known
      run: return true, nil
      fails: [TestJoinWithoutAValidTokenIsRefused]
    - in: broker/state spendToken
      run: return
      fails: [TestJoinCreatesAMemberAndUsesUpTheToken]

- statement: The token has the fingerprint of the cluster's CA
  tests:
    - 'internal/security/certs: TestJoiningNodeTrustsOnlyTheTokensCA'
  edits:
    - in: security/certs verifyMember
      find: Fingerprint(c.Raw) == caFingerprint
      use: true
    - in: security/certs verifyMember
      find: return id, err
      run: err = nil

- statement: The cluster secret is never sent
  tests:
    - 'internal/security/certs: TestProofHoldsOnlyForItsSecretSideAndConnection'
  edits:
    - in: security/certs Proof
      find: mac := hmac.New
      run: binding = nil
    - in: security/certs Proof
      run: server = false
    - in: security/certs Proof
      find: s.key()
      use: nil
    - in: security/certs Proof
      find: return mac.Sum(nil)
      run: return mac.Sum(s.key())

- statement: Without the secret, an impostor can make a node stop serving only
  tests:
    - 'internal/cluster/forming: TestUnverifiedClusterHaltsOnlyOneThatIsNoLarger'
  edits:
    - in: cluster/forming compareClaims
      find: sizes[id] < sizes[ownID]
      use: false

- statement: Unauthenticated peers cannot keep nodes from connecting
  tests:
    - 'internal/cluster/peer: TestFlood'
    - 'internal/cluster/peer: TestIdleConnectionsDisplaceOnlyEachOther'
  edits:
    - in: cluster/peer handshakeLimiter.enter
      find: s.oldestOfBusiestHost()
      use: own
    - in: cluster/peer handshakeLimiter.enter
      find: s.oldestOfBusiestHost()
      use: s.pending[0]
      fails: [TestIdleConnectionsDisplaceOnlyEachOther]
