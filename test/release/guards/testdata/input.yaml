- statement: Before a login, only small frames
  tests:
    - 'internal/protocol/amqp/engine: TestSASLHostile'
    - 'internal/protocol/openmq/frontend: TestNothingButTheLoginIsAcceptedBeforeIt'
    - 'internal/protocol/openwire/frontend: TestNothingButTheLoginIsAcceptedBeforeIt'
    - 'internal/protocol/stomp/frontend: TestNothingButTheLoginIsAcceptedBeforeIt'
    - 'internal/protocol/core/frontend: TestFactoryWithoutASessionMayWaitButNotSendMuch'
  edits:
    - in: protocol/amqp/engine NewSASLServer
      find: amqp.MinMaxFrameSize
      use: uint32(1 << 20)
      fails: [TestSASLHostile]
    - in: protocol/openmq/frontend handshake.Step
      find: maxLoginPacket
      use: 1 << 20
      fails: ['openmq/frontend: TestNothingButTheLoginIsAcceptedBeforeIt']
    - in: protocol/openmq/frontend handshake.Step
      find: err = fmt.Errorf("a %v packet came before
      run: break
      fails: ['openmq/frontend: TestNothingButTheLoginIsAcceptedBeforeIt']
    - in: protocol/openwire/frontend handshake.Step
      find: maxLoginFrame
      use: 1 << 20
      fails: ['openwire/frontend: TestNothingButTheLoginIsAcceptedBeforeIt']
    - in: protocol/stomp/frontend handshake.Step
      find: len(input) < maxConnect
      use: true
      fails: ['stomp/frontend: TestNothingButTheLoginIsAcceptedBeforeIt']
    - in: protocol/stomp/frontend handshake.Step
      find: err = errNotConnected
      run: 'return protocol.Step{Status: protocol.LoggedIn}'
      fails: ['stomp/frontend: TestNothingButTheLoginIsAcceptedBeforeIt']
    - in: protocol/core/frontend handshake.step
      find: maxLoginFrame
      use: 1 << 20
      fails: [TestFactoryWithoutASessionMayWaitButNotSendMuch]

- statement: TLS, the login and the open each have a deadline
  tests:
    - 'internal/server: TestDeadlines'
    - 'internal/server: TestSilentTLSPeers'
  edits:
    - in: server withDefaults
      run: c.TLSTimeout = time.Hour
      fails: [TestSilentTLSPeers]
    - in: server withDefaults
      run: c.LoginTimeout = time.Hour
      fails: [TestDeadlines]
    - in: server withDefaults
      run: c.OpenTimeout = time.Hour
      fails: [TestDeadlines]
    - in: server reserveSlot
      run: return true
      fails: [TestDeadlines]
    - in: server hasSpoken
      run: return true
      fails: [TestDeadlines]

- statement: The clients of ActiveMQ, Artemis and HornetQ log in only on their first use
  tests:
    - 'internal/server: TestClientThatPutsOffItsLoginIsDisplaced'
  edits:
    - in: server reserveSlot
      find: age >= slowGrace
      use: false

- statement: The AMQP decoder does not allocate
  tests:
    - 'internal/protocol/amqp: TestHostileValues'
    - 'internal/protocol/amqp: TestDeepestNesting'
  edits:
    - in: message Reader.take
      find: r.Fail("bytes are missing")
      run: r.buf = append(make([]byte, 0, min(n, 1<<20)), r.buf...)
      fails: [TestHostileValues]
    - in: message Reader.enter
      find: MaxDepth
      use: 33
      fails: [TestHostileValues]
    - in: message Reader.enter
      find: MaxDepth
      use: 31
      fails: [TestDeepestNesting]

- statement: Every protocol's decoder is fuzzed
  tests:
    - 'internal/protocol/amqp: FuzzFrame'
    - 'internal/protocol/core: FuzzDecode'
    - 'internal/protocol/openmq: FuzzPacket'
    - 'internal/protocol/openwire: FuzzDecode'
    - 'internal/protocol/openwire: FuzzToStored'
    - 'internal/protocol/stomp: FuzzReader'
  edits:
    - in: protocol/amqp Decoder.Decode
      find: body > size
      use: false
      fails: [FuzzFrame]
    - in: protocol/core Codec.Decode
      find: return p, nil
      run: panic("decoded")
      fails: ['core: FuzzDecode']
    - in: protocol/openmq Packet.Parse
      find: p.Body = in.Rest
      run: panic("decoded")
      fails: [FuzzPacket]
    - in: protocol/openwire Codec.Decode
      find: return command, nil
      run: panic("decoded")
      fails: ['openwire: FuzzDecode']
    - in: protocol/openwire inflateBytes
      find: return body, err
      run: panic("decoded")
      fails: [FuzzToStored]
    - in: protocol/stomp readBody
      find: r.length - r.partial.Len()
      use: r.length
      fails: [FuzzReader]

- statement: Malformed input closes only its own connection
  tests:
    - 'test/clients/amqp: TestHostileClientsDisturbNoOtherClient'
    - 'internal/server: TestPanicClosesOnlyItsConnection'
  edits:
    - in: protocol/amqp framingError
      run: go func() { panic(what) }()
      fails: [TestHostileClientsDisturbNoOtherClient]
    - in: server recoverPanic
      run: return
      fails: [TestPanicClosesOnlyItsConnection]

- statement: Compressed bodies are inflated only
  tests:
    - 'internal/protocol/core: TestCompressedBodiesAreInflatedUnderTheLimit'
    - 'internal/message/jms: TestInflateStopsAtItsLimit'
    - 'internal/protocol/openwire: TestRefusalNamesItsCause'
  edits:
    - in: message/jms Inflate
      find: int64(limit)+1
      use: 1 << 30
      fails: [TestInflateStopsAtItsLimit]
    - in: message/jms Inflate
      run: limit = 1 << 30
    - in: protocol/openwire inflateBytes
      run: limit = 1 << 30
      fails: [TestRefusalNamesItsCause]

- statement: Java-serialized maps and streams are read as plain data
  tests:
    - 'internal/protocol/openmq: TestOnlyDataIsAcceptedInJavaStreams'
  edits:
    - in: protocol/openmq javaReader.descriptor
      find: r.fail("has a class
      run: r.in.Rest = make([]byte, 4); return class(jms.KindInt), false
