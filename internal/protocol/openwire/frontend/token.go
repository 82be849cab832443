package frontend

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

const (
	tokenPrefix = "oncemq-"
	// listRounds is how often each node is announced. A client moves an address that has failed behind its configured
	// ones, which have no token.
	listRounds = 3
)

// brokerList returns the addresses for a client's next connection. Each has the token as the option wireFormat.host,
// which is the only text that a client repeats in its greeting. The list is empty if it must not replace the client's.
func (l *line) brokerList(token command.LedgerToken) string {
	topology := l.cfg.Cluster.Topology(l.socket)
	if !topology.Complete {
		return ""
	}
	scheme := "tcp"
	if l.socket.Secure {
		scheme = "ssl"
	}
	members := topology.FailoverOrder()
	var urls []string
	for round := range listRounds {
		for _, m := range members {
			urls = append(urls, fmt.Sprintf("%s://%s?wireFormat.maxInactivityDuration=%d&wireFormat.host=%s%x-%d",
				scheme, m.HostPort(), l.inactivity.Milliseconds(), tokenPrefix, token[:], round))
		}
	}
	return strings.Join(urls, ",")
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
