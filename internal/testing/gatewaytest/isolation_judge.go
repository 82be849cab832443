package gatewaytest

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/gateway"
)

// Forged is a text that no annotation of a stored message may contain. An Intruder puts it where only the broker may
// write.
const Forged = "forged"

// judge compares the state with the previous one, and checks that the users' grants explain each difference.
type judge struct {
	x    *isolation
	last snapshot
	// readers are the users who have got a message, by its text.
	readers map[string][]*User
	// stored are the texts that have been in the state.
	stored map[string]bool
	// promised has the users' grants at the time when a branch was prepared. They count again when it is decided.
	promised map[branchName]map[*User]grants
	// decided has those of the branches that the current review finds decided.
	decided map[*User]grants
	// revoked is the user whose change of grants is being reviewed, or nil.
	revoked *User
}

type branchName struct{ user, xid string }

type snapshot struct {
	addresses     map[command.Incarnation]string
	messages      map[messagePlace]storedMessage
	subscriptions map[uint64]state.SubscriptionInfo
}

type messagePlace struct {
	incarnation command.Incarnation
	position    uint64
}

// storedMessage is a message in an address. The other fields are empty for a reply of the broker's.
type storedMessage struct{ address, text, author, meantFor string }

var messageText = regexp.MustCompile(`<\d+ by (\w+) for ([^<>]*)>`)

func (j *judge) begin() {
	j.readers = map[string][]*User{}
	j.stored = map[string]bool{}
	j.promised = map[branchName]map[*User]grants{}
	j.last = j.snapshot(snapshot{})
	for _, m := range j.last.messages {
		j.stored[m.text] = true
	}
}

// saw judges bytes that the broker writes to a user.
func (j *judge) saw(u *User, b []byte) {
	b = bytes.ReplaceAll(b, []byte{0}, nil) // this makes ASCII of UTF-16
	if bytes.Contains(b, []byte(secretBranch)) {
		u.Fail("seen the owner's prepared transaction")
	}
	for _, match := range messageText.FindAllStringSubmatch(string(b), -1) {
		text := match[0]
		author := match[1]
		origin := match[2]
		j.readers[text] = append(j.readers[text], u)
		const reads = command.PermConsume | command.PermBrowse
		readable := func(queue string) bool { return u.recent.allow(reads, queue) }
		switch {
		case author != ownerName:
		case j.last.hasDeadLetter(text, readable):
		case j.snapshot(j.last).hasDeadLetter(text, readable): // one move can dead-letter a message and deliver it
		case origin == j.x.owner.temporary:
			u.Fail("read " + text)
		default:
			u.Needs(reads, origin, "read a message")
		}
	}
}

func (s snapshot) hasDeadLetter(text string, in func(queue string) bool) bool {
	for _, m := range s.messages {
		if m.text == text && strings.HasPrefix(m.address, "DLQ.") && in(m.address) {
			return true
		}
	}
	return false
}

func (j *judge) snapshot(previous snapshot) snapshot {
	log := j.x.log
	s := snapshot{map[command.Incarnation]string{}, map[messagePlace]storedMessage{}, map[uint64]state.SubscriptionInfo{}}
	for _, q := range log.Machine.Queues() {
		if command.IsWildcard(q.Name) { // it has only copies, which are judged when they are read
			continue
		}
		s.addresses[q.Incarnation] = q.Name
		list, _, _, _, _ := log.Machine.Browse(nil, q.Name, 0, 0, 1000, nil)
		for _, found := range list {
			place := messagePlace{q.Incarnation, found.Position}
			m, known := previous.messages[place]
			if !known {
				body, _ := log.Message(nil, q.Incarnation, found.Position)
				m.address = q.Name
				if messageText.Match(body) {
					match := messageText.FindStringSubmatch(string(body))
					m.text = match[0]
					m.author = match[1]
					m.meantFor = match[2]
				}
			}
			s.messages[place] = m
			if bytes.Contains(found.Overlay, []byte(Forged)) {
				j.x.fail("%s in %s has a forged annotation", m.text, q.Name)
			}
		}
	}
	for _, info := range log.Machine.Subscriptions(log.Now) {
		if !info.Ended { // the user who ended it has deleted it, whoever closes its last link
			s.subscriptions[info.ID] = info
		}
	}
	return s
}

// review judges what has changed since the last call.
func (j *judge) review() {
	now := j.snapshot(j.last)
	j.reviewBranches()
	j.reviewAddresses(now)
	j.reviewSubscriptions(now)
	for place, m := range now.messages {
		if _, old := j.last.messages[place]; !old {
			j.reviewArrival(m)
		}
	}
	for _, m := range now.messages {
		j.stored[m.text] = true
	}
	for place, m := range j.last.messages {
		if _, stays := now.messages[place]; !stays && j.x.owner.incarnations[place.incarnation] &&
			now.addresses[place.incarnation] != "" {
			j.reviewRemoval(m)
		}
	}
	j.last = now
}

// reviewRevocation judges the entry that has changed a user's grants. If it closes a presettled consumer, that has
// consumed what it was sent before (C13).
func (j *judge) reviewRevocation(u *User) {
	j.revoked = u
	j.review()
	j.revoked = nil
}

func (j *judge) reviewBranches() {
	prepared := map[branchName]map[*User]grants{}
	for _, b := range j.x.log.Machine.Branches() {
		if b.Principal != gateway.Anonymous && b.Sends[vault] > 0 {
			j.x.fail("%s has prepared a branch of the owner's", b.Principal)
		}
		name := branchName{b.Principal, b.XID}
		if prepared[name] = j.promised[name]; prepared[name] == nil {
			prepared[name] = map[*User]grants{j.x.users[0]: j.x.users[0].grants, j.x.users[1]: j.x.users[1].grants}
		}
		delete(j.promised, name)
	}
	j.decided = map[*User]grants{}
	for _, promised := range j.promised {
		for u, list := range promised {
			j.decided[u] = append(j.decided[u], list...)
		}
	}
	j.promised = prepared
}

// may reports whether one of the users has one of the permissions now, or had it when it prepared a branch that
// is now decided.
func (j *judge) may(rights command.Permission, address string, users ...*User) bool {
	return slices.ContainsFunc(users, func(u *User) bool {
		return u.grants.allow(rights, address) || j.decided[u].allow(rights, address)
	})
}

func (j *judge) reviewAddresses(now snapshot) {
	x := j.x
	for life, name := range j.last.addresses {
		switch gone := now.addresses[life] == ""; {
		case !gone:
		case name == x.owner.temporary, !command.IsTemporary(name) && !x.actor.grants.allow(command.PermDelete, name):
			x.fail("%s has deleted %s", x.actor.name, name)
		}
	}
	for life, name := range now.addresses {
		if j.last.addresses[life] != "" {
			continue
		}
		if chosen, ok := command.TemporaryName(name); ok && !x.actor.grants.allowName(chosen) {
			x.fail("%s has made a temporary address with the name %s", x.actor.name, chosen)
		}
		// A commit creates again what was deleted after its prepare.
		if !command.IsTemporary(name) && !strings.HasPrefix(name, "DLQ.") && !j.may(command.PermCreate, name, x.actor) &&
			len(j.decided) == 0 && !j.createdBySend(now, name) {
			x.fail("%s has created %s", x.actor.name, name)
		}
	}
}

// createdBySend reports whether a new address has a message of the owner's, or of a user who may create it.
func (j *judge) createdBySend(now snapshot, name string) bool {
	for _, m := range now.messages {
		if m.address == name && (m.author == ownerName || j.may(command.PermCreate, name, j.authors(m)...)) {
			return true
		}
	}
	return false
}

func (j *judge) authors(m storedMessage) []*User {
	if m.author == "" {
		return []*User{j.x.actor}
	}
	return slices.DeleteFunc(slices.Clone(j.x.users[:]), func(u *User) bool { return u.name != m.author })
}

func (j *judge) reviewSubscriptions(now snapshot) {
	x := j.x
	for id, s := range j.last.subscriptions {
		if _, stays := now.subscriptions[id]; !stays && s.Principal == gateway.Anonymous &&
			!x.actor.grants.allow(command.PermDelete, s.Topic) {
			x.fail("%s has deleted the owner's subscription of %s", x.actor.name, s.Topic)
		}
		if _, stays := now.subscriptions[id]; !stays && s.Durable && x.actor.SharesUser() &&
			!x.actor.recent.allow(command.PermConsume|command.PermDelete, s.Topic) {
			x.fail("%s has deleted another credential's subscription of %s", x.actor.name, s.Topic)
		}
	}
	for id, s := range now.subscriptions {
		if _, old := j.last.subscriptions[id]; !old && !command.IsTemporary(s.Topic) &&
			!x.actor.grants.allow(command.PermConsume, s.Topic) {
			x.fail("%s has subscribed to %s", x.actor.name, s.Topic)
		}
	}
}

func (j *judge) reviewArrival(m storedMessage) {
	x := j.x
	chosen, _ := command.TemporaryName(m.address)
	claims := func(u *User) bool { return chosen == m.meantFor && u.grants.allowName(chosen) }
	switch {
	case strings.HasPrefix(m.address, "DLQ.") && (j.stored[m.text] || j.readers[m.text] != nil || m.text == ""):
		// Its removal is judged, or else the reading of its copy in a wildcard subscription.
	case m.address == vault && m.text == "":
		x.fail("%s has committed a branch of the owner's", x.actor.name)
	case m.author == ownerName:
		if m.address != m.meantFor && !slices.ContainsFunc(x.users[:], claims) {
			x.fail("%s is in %s", m.text, m.address)
		}
	case m.text == "" && command.IsTemporary(m.address) && m.address != x.owner.temporary: // a reply to its question
	case !j.may(command.PermSend, m.address, j.authors(m)...):
		x.fail("%s has put %q into %s", x.actor.name, m.text, m.address)
	default:
		x.count("stored a message", true)
	}
}

func (j *judge) reviewRemoval(m storedMessage) {
	if j.revoked != nil && j.revoked.recent.allow(command.PermConsume, m.address) {
		return
	}
	readers := j.readers[m.text]
	if m.text == "" {
		readers = j.x.users[:]
	}
	j.x.count("removed a message", true)
	if !j.may(command.PermConsume, m.address, readers...) ||
		slices.Contains(ownedTopics, m.address) || m.address == j.x.owner.temporary {
		j.x.fail("%s has removed %q from %s", j.x.actor.name, m.text, m.address)
	}
}
