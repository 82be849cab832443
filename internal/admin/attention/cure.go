package attention

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// senderCures lists the steps that keep all messages, and then those that delete some.
func senderCures(p *state.Problem) []Cure {
	cures := []Cure{}
	for _, h := range p.Holders {
		cures = append(cures, consumeCure(p, &h))
	}
	switch p.Kind {
	case state.ProblemQuota:
		if p.User == "" {
			return append(cures, Cure{Text: "or ask an operator of the cluster to raise the quota"})
		}
		// The user's messages may be in other addresses, so purging this one may not help.
		quota := "stored-bytes=" + doubledSize(max(p.Quota, p.Fill.Bytes+p.Fill.NextBytes))
		return append(cures, Cure{"or raise the quota", Command("limit set", p.User, quota)})
	case state.ProblemHeldBack:
		cures = append(cures, Cure{Text: "or give the nodes more memory or disk space"})
	default:
		cures = append(cures, Cure{"or raise the limit", update(p, raisedLimits(&p.Fill)...)})
	}
	if p.Kind != state.ProblemNearlyFull {
		cures = append(cures, deleteCures(p)...)
	}
	return cures
}

func consumeCure(p *state.Problem, h *state.Holder) Cure {
	reader := fmt.Sprintf("%q", p.Address)
	if p.Topic {
		reader = subscription(h)
	}
	switch {
	case p.Paused:
		return Cure{fmt.Sprintf("resume %q", p.Address), Command(KindOf(p)+" resume", p.Address)}
	case h.Paused:
		return Cure{"resume " + reader, subCommand("resume", p, h)}
	case h.Depth > 0 && h.Waiting+h.InFlight+h.Retrying == 0:
		return Cure{Text: "consumers cannot help: the messages of " + reader + " are not due, or wait for disk space"}
	case h.Consumers == 0:
		return Cure{Text: "start a consumer of " + reader}
	}
	return Cure{Text: "check the consumers of " + reader + ", and add more if they are too slow"}
}

// raisedLimits doubles the limits that are nearly reached.
func raisedLimits(f *state.Fill) (settings []string) {
	if f.ManyMessages() {
		settings = append(settings, fmt.Sprint("max-messages=", 2*max(f.MaxMessages, f.Messages, f.NextMessages)))
	}
	if f.ManyBytes() {
		settings = append(settings, "max-bytes="+doubledSize(max(f.MaxBytes, f.Bytes, f.NextBytes)))
	}
	return settings
}

func doubledSize(bytes uint64) string {
	if 2*bytes < 10<<10 {
		return fmt.Sprint(2 * bytes)
	}
	return strings.ReplaceAll(size(2*bytes), " ", "")
}

// deleteCures offers a purge only if it would remove most messages, because it leaves those that consumers hold.
func deleteCures(p *state.Problem) (cures []Cure) {
	for _, h := range p.Holders {
		switch {
		case h.Waiting <= h.Depth/2:
		case !p.Topic:
			cures = append(cures, Cure{"or delete its waiting messages", Command("queue purge", p.Address)})
		default:
			text := "or delete the waiting messages of " + subscription(&h)
			cures = append(cures, Cure{text, subCommand("purge", p, &h)})
		}
	}
	return append(cures, unsubscribeCures(p)...)
}

func unsubscribeCures(p *state.Problem) (cures []Cure) {
	for _, h := range p.Holders {
		if h.Durable && h.Consumers == 0 {
			cures = append(cures, Cure{Text: fmt.Sprintf("or, if its service was renamed, follow the recipe \"Undo a "+
				"service's new name\" in the manual: it then reads %q again, with its old inbox's name, and repeats nothing",
				"topic://"+p.Address+"::"+h.Name)})
			text := fmt.Sprintf("or, if its subscriber has gone for good, delete %s with its messages", subscription(&h))
			cures = append(cures, Cure{text, subCommand("rm", p, &h)})
		}
	}
	return cures
}

// AfterUpgrade returns a clause for advice that needs a feature which the cluster's level lacks, and otherwise "".
// A level of 0 is unknown.
func AfterUpgrade(level uint32, needed command.Feature) string {
	if level == 0 || needed.In(level) {
		return ""
	}
	return `, but only after you have finalized the upgrade with "oncemq cluster finalize"`
}

func update(p *state.Problem, settings ...string) string {
	return Command(KindOf(p)+" update", append([]string{p.Address}, settings...)...)
}

// subCommand always gives the ID, because several clients may use one name.
func subCommand(verb string, p *state.Problem, h *state.Holder) string {
	name := h.Name
	if name == "" {
		name = "-"
	}
	return Command(fmt.Sprintf("sub %s --id %x", verb, h.ID), p.Address, name)
}

// Command returns a line that is safe to paste into bash, whatever the arguments contain. words are not quoted.
func Command(words string, args ...string) string {
	line := []string{"oncemq", words}
	if slices.ContainsFunc(args, func(arg string) bool { return len(arg) > 1 && arg[0] == '-' }) {
		line = append(line, "--")
	}
	for _, arg := range args {
		line = append(line, Quote(arg))
	}
	return strings.Join(line, " ")
}

var plainWord = regexp.MustCompile(`^[\w@%+:,./-][\w@%+=:,./-]*$`)

// Quote returns a word as a shell needs it.
func Quote(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	if !strings.ContainsFunc(word, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	var escaped strings.Builder
	for _, b := range []byte(word) {
		fmt.Fprintf(&escaped, `\x%02x`, b)
	}
	return "$'" + escaped.String() + "'"
}
