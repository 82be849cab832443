package migrate

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/test/harness/stompconn"
)

// stompProgram is the counterpart of Steps.java for STOMP.
type stompProgram struct {
	*stompconn.Conn
	received []event
	acks     []string
}

// withSTOMP runs a program on a connection of its own, which it drops without DISCONNECT.
func withSTOMP(port string, program func(*stompProgram) error) ([]event, error) {
	socket, err := net.Dial("tcp", port)
	if err != nil {
		return nil, err
	}
	var p stompProgram
	if p.Conn, err = stompconn.Open(socket); err == nil {
		err = program(&p)
	}
	return p.received, errors.Join(err, socket.Close())
}

// next reads a frame, and reports whether it is a receipt.
func (p *stompProgram) next() (bool, error) {
	f, err := p.Next()
	if err != nil || f.Command != "MESSAGE" {
		return err == nil, err
	}
	content := []string{string(f.Body), f.Get("color"), f.Get("n"), f.Get("correlation-id"), f.Get("priority")}
	p.received = append(p.received, event{Label: strings.Clone(f.Get("label")), Content: strings.Join(content, "|")})
	p.acks = append(p.acks, strings.Clone(f.Get("ack")))
	return false, nil
}

func (p *stompProgram) call(command string, body []byte, headers ...string) (err error) {
	p.Put(command, body, append(headers, "receipt", "1")...)
	for done := false; !done && err == nil; {
		done, err = p.next()
	}
	return err
}

// stompDestination returns the headers that name a place. Artemis takes its kind from the header kindHeader.
func (m *move) stompDestination(p place, kindHeader string) []string {
	switch {
	case m.broker != "artemis":
		return []string{"destination", "/" + p.kind() + "/" + p.Name}
	case p.Topic:
		return []string{"destination", p.Name, kindHeader, "MULTICAST"}
	case slices.Contains(m.targets, place{Name: strings.Split(p.Name, "::")[0], Topic: true}):
		return []string{"destination", p.Name}
	}
	return []string{"destination", p.Name, kindHeader, "ANYCAST"}
}

// sendOverSTOMP connects for each message, because a refusal ends the connection.
func (r *run) sendOverSTOMP(s step) (refused []event) {
	for _, l := range s.Letters {
		headers := append(r.stompDestination(s.To, "destination-type"), "label", l.Label, "n", fmt.Sprint(l.N),
			"priority", fmt.Sprint(l.Priority), "correlation-id", "about-"+l.Label, "persistent", "true")
		if l.Color != "" {
			headers = append(headers, "color", l.Color)
		}
		if l.DuplicateID != "" {
			headers = append(headers, "_AMQ_DUPL_ID", l.DuplicateID)
		}
		send := func(p *stompProgram) error { return p.call("SEND", []byte("für "+l.Label), headers...) }
		if _, err := withSTOMP(s.Port, send); err != nil {
			refused = append(refused, event{Label: l.Label, Refusal: err.Error()})
		}
	}
	return refused
}

func (r *run) readOverSTOMP(s step) ([]event, error) {
	mode, answer := "client-individual", map[string]string{"read": "ACK", "fail": "NACK"}[s.Verb]
	if s.Verb == "read" && r.broker == "activemq" { // Classic cannot parse the ID of Qpid's messages in an ACK or NACK
		mode, answer = "auto", ""
	}
	headers := append(r.stompDestination(s.From, "subscription-type"), "id", "1", "ack", mode,
		"consumer-window-size", "1000000")
	if s.From.Selector != "" {
		headers = append(headers, "selector", s.From.Selector)
	}
	return withSTOMP(s.Port, func(p *stompProgram) error {
		err := p.call("SUBSCRIBE", nil, headers...)
		for err == nil && len(p.received) < *s.Waiting {
			_, err = p.next()
		}
		for _, id := range p.acks {
			if err == nil && answer != "" {
				err = p.call(answer, nil, "id", id)
			}
		}
		if err == nil && answer == "" && r.node == nil && r.broker == "artemis" {
			return r.ask(step{Verb: "roll-back-stomp"}, nil)
		}
		return err
	})
}
