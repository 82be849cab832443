package adminapi

import "testing"

func TestBridgeEndIsReadAsAClientsAddressList(t *testing.T) {
	const both, refused = "amqp://a:5672,b:1/q", ""
	for text, want := range map[string]string{
		"amqp://a,b:1/q":                  both,
		"AMQP://a, b:1/q":                 both,
		"amqp://a/q,amqp://b:1/q":         both,
		"amqp://a, amqp://b:1/q":          both,
		"amqps://[::1]/topic://t.#":       "amqps://[::1]:5671/topic://t.#",
		"amqp://a/exchanges/x%2Fy/why%3F": "amqp://a:5672/exchanges/x%2Fy/why%3F",
		"amqp://a/q,amqp://b/r":           refused,
		"amqp://a/q,amqps://b/q":          refused,
		"amqp://a/q,b/q":                  refused,
		"amqp://a/q amqp://b/q":           refused,
		"amqp://a/q?timeout=1":            refused,
		"amqp://a/q;timeout=1":            refused,
		"amqp://a?timeout=1/q":            refused,
		"amqp://a,amqp://u:p@b/q":         refused,
		"amqp://a,tcp://b/q":              refused,
		"failover:(amqp://a,amqp://b)/q":  refused,
		"ws://a/q":                        refused,
	} {
		got := refused
		put, err := BridgeSpec{From: "out", To: text}.Parse("b")
		if err == nil {
			got = ShowBridge(&put.Bridge).To
		}
		if got != want {
			t.Errorf("%s is read as %q (%v), want %q", text, got, err, want)
		}
	}
}
