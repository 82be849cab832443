// Package stomp tests the STOMP adapter with real clients, and compares it with the real Artemis.
package stomp
