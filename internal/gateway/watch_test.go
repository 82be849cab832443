package gateway

import (
	"maps"
	"testing"
	"time"
)

// Spring's JmsTemplate closes each producer before the commit.
func TestActivityNamesTheAddressOfAClosedProducer(t *testing.T) {
	a := newCareless()
	a.conn.Open(Hello{ClientID: "c"})
	a.apply()
	s := a.conn.NewSession(noSession{})
	p, _ := s.AddProducer(ProducerOptions{Name: "a", Address: "mine"}, &carelessProducer{})
	a.apply()
	tx, no := s.Begin(nil)
	if no != nil {
		t.Fatal(no)
	}
	tx.Send(p, Message{Payload: []byte{0, 0x53, 0x77, 0x40}})
	p.Close(true)
	a.apply()

	open := a.endpoint.Activity(time.Time{}).Transactions
	if want := map[string]int{"mine": 1}; len(open) != 1 || !maps.Equal(open[0].Sends, want) {
		t.Errorf("the open transactions are %+v, want one that sends %v", open, want)
	}
}
