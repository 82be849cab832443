- statement: A certificate logs in only as a user that it names
  tests:
    - 'internal/server: TestCertificates'
    - 'internal/security/auth: TestCertificateUser'
  edits:
    - in: security/auth CertificateUser
      run: names = append(names, asked)
    - in: security/certs Files.load
      find: tls.VerifyClientCertIfGiven
      use: tls.RequestClientCert
      fails: [TestCertificates]

- statement: A certificate that `tls-crl` revokes is refused
  tests:
    - 'test/operations/security: TestRevokedCertificateLosesEveryKindOfConnection'
  edits:
    - in: security/certs configFor
      find: st.VerifiedChains
      use: nil
    - in: security/certs Recheck
      find: h.End(err.Error())
      run: continue
    - in: server holdCertificate
      find: h.Port = certs.WebSocketPort
      run: return nil
    - in: admin holdCertificate
      run: return nil
    - in: security/certs Files.load
      find: true
      use: false

- statement: Revoking a CA revokes all certificates below it
  tests:
    - 'internal/security/certs: TestRevokedCATakesAllBelowItAlsoIfTheyAreTrusted'
  edits:
    - in: security/certs withIssuers
      run: return chain

- statement: Removing a certificate's subject or CA
  tests:
    - 'test/operations/security: TestRemovingASubjectClosesItsConnections'
    - 'internal/security/certs: TestHoldersEndOnlyWhenTheirCertificateIsWithdrawn'
    - 'internal/security/certs: TestRemovalOfACADependsOnNoOtherFile'
  edits:
    - in: security/certs checkHolder
      find: '!h.NamesUser()'
      use: false
      fails: [TestRemovingASubjectClosesItsConnections]
    - in: security/certs trusts
      run: return true
      fails: [TestHoldersEndOnlyWhenTheirCertificateIsWithdrawn]
    - in: security/certs Recheck
      find: l.files.Load().failure()
      use: nil
      fails: [TestRemovalOfACADependsOnNoOtherFile]
    - in: security/certs lastingFailure
      run: return nil
      fails: [TestRemovalOfACADependsOnNoOtherFile]

- statement: A damaged, outdated or older revocation list
  tests:
    - 'internal/security/certs: TestOnlyTheNewestListUndoesARevocation'
    - 'internal/security/certs: TestRevocationListsAreReadWholeOrRefused'
    - 'internal/security/certs: TestStoredRevocationsAreNeverLostInSilence'
    - 'test/operations/security: TestRevocationSurvivesARestartWithAnOlderList'
  edits:
    - in: security/certs series.add
      find: digest == s.Newest
      use: true
      fails: [TestOnlyTheNewestListUndoesARevocation]
    - in: security/certs series.add
      find: list.late(now)
      use: false
      fails: [TestOnlyTheNewestListUndoesARevocation]
    - in: security/certs problemOf
      run: return nil
      fails: [TestOnlyTheNewestListUndoesARevocation]
    - in: security/certs readCRLs
      find: len(lists) != want
      use: false
      fails: [TestRevocationListsAreReadWholeOrRefused]
    - in: security/certs loadRevoked
      run: return nil
      fails: [TestStoredRevocationsAreNeverLostInSilence, TestRevocationSurvivesARestartWithAnOlderList]

- statement: A list in the name of a CA
  tests:
    - 'internal/security/certs: TestInvalidAndUnsupportedListsAreRefusedByName'
  edits:
    - in: security/certs checkSignature
      run: return nil
    - in: security/certs readExtensions
      find: return errors.New("is a delta list
      run: continue
    - in: security/certs checkScope
      find: field.Tag == tagIndirect
      use: false

- statement: Any other CA's list cannot be verified
  tests:
    - 'internal/security/certs: TestListOfAnUnknownCAOnlyAddsRevocations'
  edits:
    - in: security/certs series.add
      run: verified = true
    - in: security/certs merge
      find: key == ""
      use: false

- statement: A listener in `tls-require-client-cert` refuses
  tests:
    - 'test/operations/security: TestListenerCanRequireAClientCertificate'
  edits:
    - in: security/certs configFor
      find: t.required
      use: nil
