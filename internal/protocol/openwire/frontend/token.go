package frontend

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

const (
	tokenPrefix = "oncemq-"
	// listRounds is how often each node is announced. A client moves an address that has failed behind its configured
	// ones, which have no token.
	listRounds = 3
	// briefAttempt makes a client give an address up after 2 s instead of 30 s. That allows for one lost packet.
	briefAttempt = "connectionTimeout=2000&"
)

// brokerList returns the addresses for a client's next connection. Each has the token as the option wireFormat.host,
// which is the only text that a client repeats in its greeting. The list is empty if it must not replace the client's.
//
// The clients for .NET and C++ get none. They cannot repeat the token. They would also give up their own addresses for
// good, with the TLS options in them, even if they cannot reach ours.
func (t *transport) brokerList(token command.LedgerToken) string {
	topology := t.cfg.Cluster.Topology(t.socket)
	if !topology.Complete || !t.greeting.FromJava() {
		return ""
	}
	scheme := "tcp"
	if t.socket.Secure {
		scheme = "ssl"
	}
	members := topology.FailoverOrder()
	// Behind NAT, a client must soon get to its own addresses. Any other client should stay with the token for as long
	// as it can, because an outage of its network may end while it tries an address without one.
	var options string
	if !t.reachesAnnounced(members) {
		options = briefAttempt
	}
	var urls []string
	for round := range listRounds {
		for _, m := range members {
			urls = append(urls, fmt.Sprintf("%s://%s?%swireFormat.maxInactivityDuration=%d&wireFormat.host=%s%x-%d",
				scheme, m.HostPort(), options, t.inactivity.Milliseconds(), tokenPrefix, token[:], round))
		}
	}
	return strings.Join(urls, ",")
}

// reachesAnnounced reports whether the client has come through an address that the nodes announce. Its greeting names
// the host that it has dialed, but not the port.
func (t *transport) reachesAnnounced(members []protocol.Member) bool {
	if t.socket.Balanced { // reaching the balancer says nothing about the nodes behind it
		return false
	}
	if _, ok := parseToken(t.greeting.Host); ok {
		return true
	}
	host := strings.Trim(t.greeting.Host, "[]")
	return !t.socket.Mapped && slices.ContainsFunc(members, func(m protocol.Member) bool {
		return m.Self && strings.EqualFold(m.Host, host)
	})
}

// parseToken returns the token in a greeting's host, if there is one.
func parseToken(host string) (token command.LedgerToken, ok bool) {
	text, ok := strings.CutPrefix(host, tokenPrefix)
	text, _, _ = strings.Cut(text, "-")
	b, err := hex.DecodeString(text)
	if !ok || err != nil || len(b) != len(token) {
		return token, false
	}
	return command.LedgerToken(b), true
}

// noteOf returns the ledger's note for a commit: its command ID, and its transaction's number or xid. Notes are stored,
// so their form can never change.
func noteOf(p *openwire.TransactionInfo) string {
	name := strconv.FormatInt(p.Transaction.Value, 10)
	if p.Transaction.XA {
		name = xidOf(p.Transaction).String()
	}
	return strconv.Itoa(int(p.CommandID)) + " " + name
}

func parseNote(text string) (commandID int32, name string, ok bool) {
	number, name, _ := strings.Cut(text, " ")
	id, err := strconv.ParseInt(number, 10, 32)
	return int32(id), name, err == nil
}
