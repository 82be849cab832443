// Package security tests, against the real binary, what SECURITY.md promises about secrets, revoked certificates,
// trusted networks, senders' names and the audit log.
package security
