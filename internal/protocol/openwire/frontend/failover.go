package frontend

import (
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

const (
	// A client echoes a KeepAliveInfo with its command ID. These IDs tell the two uses apart.
	echoToken = -1
	echoProbe = -2
	// echoWait is how long a commit waits for the client to confirm its token.
	echoWait = 5 * time.Second
)

var notConfirmed = refusal(command.CondForced, "the client did not confirm its failover in time")

// failover keeps the answers to commits within reach of a client whose URL begins with "failover:".
//
// A token covers only the commits of its own connection, so none may be proposed before the client has the token. On
// its first connection it has waited for the answer to its login. On a later one, it has to echo a KeepAliveInfo.
type failover struct {
	c       *conn
	enabled bool
	token   command.LedgerToken
	brokers string // the list that was last announced
	// takesList means that the client is known to use that list. It takes a new one only after its replay, and reads
	// nothing meanwhile.
	takesList bool
	// unconfirmed is set until the echo. waiting are the commits that have come meanwhile, the first at waitingSince.
	unconfirmed  bool
	waiting      []func(no *gateway.Refusal)
	waitingSince time.Time
	// refused counts the commits that have failed for lack of the echo.
	refused int
	probed  bool
}

// open opens the connection's ledger and announces its token.
func (f *failover) open(reconnect bool, refused func(*gateway.Refusal)) {
	c := f.c
	var token command.LedgerToken
	c.cfg.Random(token[:])
	c.gw.Ledger().Open(token, func(no *gateway.Refusal) {
		if no != nil {
			refused(no)
			return
		}
		f.token = token
		f.announce()
		if reconnect {
			f.unconfirmed = true
			f.takesList = c.hadToken && f.brokers != ""
			f.askForEcho(echoToken)
			f.reportUnanswered()
		}
	})
}

// announce sends the list of nodes if it has changed.
func (f *failover) announce() {
	if f.token == (command.LedgerToken{}) {
		return
	}
	if list := f.c.brokerList(f.token); list != "" && list != f.brokers {
		f.brokers = list
		f.c.write(&openwire.ConnectionControl{ConnectedBrokers: list})
	}
}

// reportUnanswered tells the operator of the commits whose answers could not be repeated.
func (f *failover) reportUnanswered() {
	c := f.c
	var names []string
	notes, known := c.gw.Ledger().Unread(c.answered)
	for _, text := range notes {
		_, name, _ := parseNote(text)
		if !strings.HasPrefix(name, command.XAPrefix) {
			name = fmt.Sprintf("TX:%s:%s", c.id, name) // as in the client's exception
		}
		names = append(names, name)
	}
	if len(names) > 0 || !known {
		c.gw.Ledger().LogUnanswered(names)
	}
}

func (f *failover) askForEcho(id int32) {
	f.c.write(&openwire.KeepAliveInfo{Header: openwire.Header{CommandID: id, ResponseRequired: true}})
}

// probe asks whether the client still uses this connection.
func (f *failover) probe() {
	f.probed = true
	f.askForEcho(echoProbe)
}

func (f *failover) onKeepAlive(p *openwire.KeepAliveInfo) {
	c := f.c
	switch {
	case p.ResponseRequired:
		c.write(&openwire.KeepAliveInfo{})
	case p.CommandID == echoProbe && f.probed:
		f.probed = false
		c.gw.Ledger().Alive()
	case p.CommandID == echoToken:
		f.confirm()
	}
}

// confirm acts on the proof that the client has read its token.
func (f *failover) confirm() {
	f.unconfirmed = false
	f.c.gw.Ledger().DropEarlier()
	f.release(nil)
}

// whenConfirmed calls commit once the client has its token, or with a refusal if it does not confirm that.
func (f *failover) whenConfirmed(commit func(no *gateway.Refusal)) {
	switch {
	case !f.unconfirmed:
		commit(nil)
	case f.refused >= f.c.maxAwaited():
		f.confirm() // the client has read one of those refusals, and the token came before them
		commit(nil)
	case f.refused > 0:
		f.refused++
		commit(notConfirmed)
	default:
		if len(f.waiting) == 0 {
			f.waitingSince = f.c.gw.Now()
		}
		f.waiting = append(f.waiting, commit)
	}
}

func (f *failover) release(no *gateway.Refusal) {
	waiting := f.waiting
	f.waiting = nil
	for _, commit := range waiting {
		commit(no)
	}
}

// tick stops waiting for the echo, which a client without an inactivity monitor never sends.
func (f *failover) tick(now time.Time) {
	f.announce()
	if len(f.waiting) > 0 && now.Sub(f.waitingSince) >= echoWait {
		f.refused = len(f.waiting)
		f.release(notConfirmed)
	}
}
