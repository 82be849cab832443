package core

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
)

func TestFiltersMatchAsInArtemisAndHornetQ(t *testing.T) {
	t.Parallel()
	properties := Properties{}.Add("_AMQ_GROUP_ID", "g").Add("_AMQ_DUPL_ID", "d").Add("word", "DURABLE").
		Add("quote", "it's AMQPriority").Add("HQPriority", int32(1)).Add("JMSType", "ty")
	h := message.SplitHead(store(t, Newest, &Message{Header: Header{
		Durable: true, Priority: 7, Timestamp: 1000, HasUserID: true, UserID: [16]byte{15: 1}, Properties: properties,
	}}))
	stored := selector.Message{
		Header: h.Header, Properties: h.Properties, ApplicationProperties: h.ApplicationProperties,
	}
	for _, c := range []struct {
		version Version
		filter  string
		matches bool
	}{
		{136, "", true},
		{136, "AMQPriority >= 7 AND AMQDurable = 'DURABLE'", true},
		{124, "HQPriority >= 7 AND HQDurable = 'DURABLE'", true},
		{136, "HQPriority = 1", true},
		{136, "'NON_DURABLE' = AMQDurable", false},
		{136, "'DURABLE' = AMQDurable AND word = 'DURABLE'", true},
		{136, "AMQDurable NOT IN ('NON_DURABLE', 'DURABLE')", false},
		{136, "AMQDurable = 'PERSISTENT'", false},
		{136, "quote = 'it''s AMQPriority'", true},
		{136, "AMQUserID = 'ID:00000000-0000-0000-0000-000000000001'", true},
		{136, `AMQGroupID = 'g' AND "_AMQ_GROUP_ID" = 'g' AND AMQAddress = 'q' AND JMSType = 'ty'`, true},
		{124, "_HQ_DUPL_ID = 'd' AND _HQ_GROUP_ID = 'g'", true},
		{136, "AMQExpiration = 0 AND NOT AMQExpiration > 5 AND AMQTimestamp > 5", true},
		{136, "AMQTimestamp < 5 OR AMQExpiration <> 0", false},
		{136, "AMQTimestamp = 500 * 2", true},
		{136, "word = 'DURABLE' AND __AMQ_CID<>'app'", true},
		{124, "word = 'other' AND __HQ_CID<>'app'", false},
		{136, "no_convert_string_expressions:word = 'DURABLE'", true},
	} {
		text, err := Selector(c.version, c.filter)
		if err != nil {
			t.Errorf("%s: %v", c.filter, err)
			continue
		}
		if s, _ := selector.Parse(text); s.Match(&stored) != c.matches {
			t.Errorf("%s became %s, which gives %v", c.filter, text, !c.matches)
		}
	}
}

func TestUnsupportedFiltersAreRefusedByName(t *testing.T) {
	t.Parallel()
	for filter, want := range map[string]string{
		"AMQSize > 10":                       "AMQSize is not supported",
		"HQSize > 10":                        "HQSize is not supported",
		"xpath '/a'":                         "xpath is not supported",
		"convert_string_expressions:a > '1'": "convert_string_expressions is not supported",
		"hyphenated_props:a-b = 1":           "hyphenated_props is not supported",
		"HQDurable LIKE 'D%'":                "LIKE patterns",
		"a = = 1":                            "expected a value",
		"a = 'open":                          "invalid filter",
		strings.Repeat("(", 9000):            "longer than 8192 bytes",
	} {
		_, err := Selector(VersionHornetQ, filter)
		wantCode(t, err, CodeBadFilter, want)
	}
}

func TestASelectorBecomesTheFilterThatAClientWouldSend(t *testing.T) {
	t.Parallel()
	const selector = " JMSPriority>4 AND JMSDeliveryMode = 'PERSISTENT' AND JMSXGroupID = 'JMSPriority' "
	filters := map[Version]string{
		136: " AMQPriority>4 AND AMQDurable = 'DURABLE' AND AMQGroupID = 'JMSPriority' ",
		124: " HQPriority>4 AND HQDurable = 'DURABLE' AND JMSXGroupID = 'JMSPriority' ",
	}
	for v, want := range filters {
		for _, text := range []string{selector, filters[124], filters[136]} {
			if got := FilterFor(v, text); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
	if got := FilterFor(VersionHornetQ, "__AMQ_CID<>'a'"); got != "__HQ_CID<>'a'" {
		t.Errorf("noLocal became %q", got)
	}
}

// FuzzSelector checks that splitting a filter loses nothing, and that an accepted one parses.
func FuzzSelector(f *testing.F) {
	f.Add("HQDurable IN ('DURABLE') AND (__HQ_CID<>'it''s' OR \"HQExpiration\" >= 0x1L)")
	f.Fuzz(func(t *testing.T, filter string) {
		if joined := tokenize(filter).String(); joined != strings.TrimRight(filter, whiteSpace) && joined != filter {
			t.Fatalf("%q became %q", filter, joined)
		}
		if text, err := Selector(VersionHornetQ, filter); err == nil {
			if _, err := selector.Parse(text); err != nil {
				t.Fatal(err)
			}
		}
	})
}
