// Package logins tests external users against a real OpenLDAP and, in the long form, a real Keycloak and a Samba
// domain controller.
package logins
