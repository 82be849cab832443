package forward

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var rewrite = flag.Bool("rewrite", false, "write the table into the manual")

func TestReferenceShowsTheTable(t *testing.T) {
	testkit.CheckoutOnly(t)
	const path = "../../../docs/reference/forwarding.md"
	text := []byte("-->\n\n| |")
	for s := range Steps {
		text = fmt.Appendf(text, " %s |", s)
	}
	text = fmt.Appendf(text, "\n|---|%s\n", strings.Repeat("---|", int(Steps)))
	for f := range Fields {
		text = fmt.Appendf(text, "| %s", f)
		if names := table[f].annotations; names != nil {
			text = fmt.Appendf(text, ": `%s`", strings.Join(names, "`, `"))
		}
		for s := range Steps {
			text = fmt.Appendf(text, " | %s", s.Rule(f))
		}
		text = append(text, " |\n"...)
	}
	page, err := os.ReadFile(path)
	if err == nil && *rewrite {
		page = regexp.MustCompile(`(?s)-->.*<!--`).ReplaceAllLiteral(page, append(text, "\n<!--"...))
		err = os.WriteFile(path, page, 0o600)
	}
	if err != nil || !bytes.Contains(page, text) {
		t.Errorf("%s lacks the table (%v): run make generate-reference", path, err)
	}
}

// timed returns a message with a TTL, an expiry time and one annotation, each unless it is zero.
func timed(ttl uint32, expires int64, annotation message.Symbol, ms int64) message.Sections {
	s := message.Sections{Header: message.AppendHeader(nil, &message.Header{Priority: 7})}
	setTTL(&s, ttl)
	setExpiryTime(&s, expires)
	if annotation != "" {
		var e Entries
		e.Put(annotation, ms)
		s.MessageAnnotations = e.Section(message.SectionMessageAnnotations)
	}
	return s
}

func TestPassageKeepsTheMomentsOfExpiryAndDelivery(t *testing.T) {
	relative := timed(900, 0, DeliveryDelay, 300)
	for name, c := range map[string]struct {
		passage    Passage
		sent, want message.Sections
	}{
		"a bridge":             {Passage{Step: Bridge, Expires: 1400}, relative, timed(400, 0, "", 0)},
		"no time left":         {Passage{Step: Bridge, Expires: 1000}, relative, timed(0, 1000, "", 0)},
		"a past delivery time": {Passage{Step: Bridge}, timed(0, 0, DeliveryTime, 5), timed(0, 0, DeliveryTime, 5)},
		"a delay that expired": {Passage{Step: Export}, timed(0, 0, DeliveryTime, 5000), timed(0, 0, "", 0)},
		"the TTL of a policy":  {Passage{Step: Export, Expires: 1400}, timed(0, 0, "", 0), timed(0, 0, "", 0)},
		"an older node":        {Passage{Step: Export, Delayed: true}, relative, relative},
		"an export": {
			Passage{Step: Export, Expires: 1800, Delayed: true, Due: 1200}, relative, timed(300, 0, DeliveryTime, 1200),
		},
	} {
		c.passage.Now = 1000
		c.passage.Apply(&c.sent)
		ResumeTTL(&c.sent, 1500)
		if got, want := c.sent.Join(), c.want.Join(); !bytes.Equal(got, want) {
			t.Errorf("%s:\n got %q\nwant %q", name, got, want)
		}
	}
}

func TestOperatorsStepLeavesTheTopicsInThePath(t *testing.T) {
	if got := Move.NextPath("0a,t1b,2c,t3d", ""); got != "t1b,t3d" {
		t.Errorf("the path is %q", got)
	}
}

func TestMergeMakesSpaceWithoutLosingRecords(t *testing.T) {
	overlay := func(name string, size int) []byte {
		var m message.MapBuilder
		m.Text(name, strings.Repeat("x", size))
		return m.Bytes()
	}
	under := message.MergeOverlay(overlay(OriginalQueue, 200), overlay("old", 3000))
	merged, complete := Merge(under, overlay("new", 3000), true)
	if want := message.MergeOverlay(overlay(OriginalQueue, 200), overlay("new", 3000)); !complete ||
		!bytes.Equal(merged, want) {
		t.Errorf("complete: %t; merged: %.60q", complete, merged)
	}
	if _, complete := Merge(under, overlay("new", 4000), true); complete {
		t.Error("a record was lost without notice")
	}
}
