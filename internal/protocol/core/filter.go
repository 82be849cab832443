package core

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message/selector"
)

// filterNames maps the identifiers of Artemis's filters to those of selectors. Read only.
var filterNames = func() map[string]string {
	names := map[string]string{
		"AMQPriority":         "JMSPriority",
		"AMQTimestamp":        "JMSTimestamp",
		"AMQExpiration":       "JMSExpiration",
		"AMQUserID":           "JMSMessageID",
		"AMQGroupID":          "JMSXGroupID",
		"AMQDurable":          "JMSDeliveryMode",
		"AMQAddress":          "JMSDestination",
		propertyGroupID:       "JMSXGroupID",
		propertyGroupSequence: "JMSXGroupSeq",
		propertyUser:          "JMSXUserID",
		propertyDeliveryTime:  "JMSDeliveryTime",
		propertyNativeID:      "JMSMessageID",
	}
	for _, death := range deathProperties {
		names[death.property] = `"m.` + death.annotation + `"`
	}
	return names
}()

// deliveryModes exchanges the values of AMQDurable and JMSDeliveryMode. It works both ways, so that a value that never
// matches the one does not match the other. Read only.
var deliveryModes = map[string]string{
	"'DURABLE'": "'PERSISTENT'", "'NON_DURABLE'": "'NON_PERSISTENT'",
	"'PERSISTENT'": "'DURABLE'", "'NON_PERSISTENT'": "'NON_DURABLE'",
}

// IsPlaceholderFilter reports whether filter is the one that never matches, with which JMS clients create the queue
// that keeps a temporary topic alive.
func IsPlaceholderFilter(filter string) bool { return filter == "_AMQX=-1" || filter == "_HQX=-1" }

// Selector translates a core filter into a JMS selector that parses. An empty filter gives an empty selector. The error
// is an *Exception with CodeBadFilter.
func Selector(v Version, filter string) (string, error) {
	if len(filter) > selector.MaxLength {
		return "", refuse(CodeBadFilter, "the filter is longer than %d bytes", selector.MaxLength)
	}
	filter, err := cutFilterOptions(filter)
	if err != nil {
		return "", err
	}
	list := tokenize(filter)
	for i := range list {
		if err := translateToken(v, list, i); err != nil {
			return "", err
		}
	}
	text := list.String()
	if _, err := selector.Parse(text); err != nil {
		// The column would refer to the translation, which the user has never seen.
		reason := err.Error()
		if syntax := (*selector.SyntaxError)(nil); errors.As(err, &syntax) {
			reason = syntax.Reason
		}
		return "", refuse(CodeBadFilter, "invalid filter %q: %s", filter, reason)
	}
	return text, nil
}

// cutFilterOptions removes the options that restate a default from the start of a filter, and refuses the others.
func cutFilterOptions(filter string) (string, error) {
	for {
		switch option, rest, _ := strings.Cut(filter, ":"); option {
		case "no_convert_string_expressions", "no_hyphenated_props":
			filter = rest
		case "convert_string_expressions":
			return "", refuse(CodeBadFilter, "the filter option %s is not supported", option)
		case "hyphenated_props":
			return "", refuse(CodeBadFilter, "the filter option %s is not supported: use double quotes", option)
		default:
			return filter, nil
		}
	}
}

func translateToken(v Version, list tokens, i int) error {
	written := list[i].name()
	name := written
	if v.HornetQ() {
		name = artemisFilterName(name)
	}
	if name == "AMQSize" || name == propertyRouting || (list[i].is("XPATH", "XQUERY") && list.at(i+1).isString()) {
		return refuse(CodeBadFilter, "%s is not supported in filters", written)
	}
	if translated, ok := filterNames[name]; ok {
		list[i].text = translated
	} else if name != written {
		list[i].text = strings.Replace(list[i].text, written, name, 1)
	}
	switch name {
	case "AMQDurable":
		return translateDeliveryModes(list, i)
	case "AMQTimestamp", "AMQExpiration":
		treatMissingAsZero(list, i)
	case propertyConnection:
		// This is how clients express noLocal. Messages from other protocols lack the property, and are not local.
		if list.at(i+1).is("<>") && list.isCondition(i, i+2) {
			guard(list, i, " IS NULL OR ")
		}
	}
	return nil
}

// artemisFilterName returns Artemis's name for one of HornetQ's identifiers.
func artemisFilterName(name string) string {
	if rest, ok := strings.CutPrefix(name, "HQ"); ok && (filterNames["AMQ"+rest] != "" || rest == "Size") {
		return "AMQ" + rest
	}
	return string(renamed(nil, []byte(name), hornetQMark, artemisMark))
}

// translateDeliveryModes translates the strings with which the AMQDurable at index i is compared.
func translateDeliveryModes(list tokens, i int) error {
	if list.at(i-1).is("=", "<>") && list.at(i-2).isString() {
		translateDeliveryMode(&list[i-2])
	}
	for j := i + 1; list.at(j).isString() || list.at(j).is("=", "<>", "NOT", "IN", "LIKE", "(", ","); j++ {
		if !translateDeliveryMode(&list[j]) && list[j-1].is("LIKE") {
			return refuse(CodeBadFilter, "LIKE patterns are not supported on the delivery mode: compare it with =")
		}
	}
	return nil
}

func translateDeliveryMode(t *token) bool {
	mode, ok := deliveryModes[t.text]
	if ok {
		t.text = mode
	}
	return ok
}

// treatMissingAsZero extends the comparison of the time at index i with a number. A time that is not set is 0 in a
// filter, and NULL in a selector.
func treatMissingAsZero(list tokens, i int) {
	n, err := strconv.ParseInt(strings.TrimRight(list.at(i+2).text, "lL"), 0, 64)
	holds, compares := map[string]bool{
		"=": n == 0, "<>": n != 0, "<": n > 0, "<=": n >= 0, ">": n < 0, ">=": n <= 0,
	}[list.at(i+1).text]
	switch {
	case err != nil || !compares || !list.isCondition(i, i+2):
	case holds:
		guard(list, i, " IS NULL OR ")
	default:
		guard(list, i, " IS NOT NULL AND ")
	}
}

// guard puts a test of the name at index i before its comparison of three tokens, and both in parentheses.
func guard(list tokens, i int, test string) {
	list[i].text = "(" + list[i].text + test + list[i].text
	list[i+2].text += ")"
}

// clientNames has the identifiers that JMS clients rewrite in a selector: as JMS, Artemis and HornetQ write each.
// Read only.
var clientNames = [...][3]string{
	{"JMSDeliveryMode", "AMQDurable", "HQDurable"},
	{"JMSPriority", "AMQPriority", "HQPriority"},
	{"JMSTimestamp", "AMQTimestamp", "HQTimestamp"},
	{"JMSMessageID", "AMQUserID", "HQUserID"},
	{"JMSExpiration", "AMQExpiration", "HQExpiration"},
	{"JMSXGroupID", "AMQGroupID", "JMSXGroupID"},
	{propertyConnection, propertyConnection, "__HQ_CID"},
	{"'PERSISTENT'", "'DURABLE'", "'DURABLE'"},
	{"'NON_PERSISTENT'", "'NON_DURABLE'", "'NON_DURABLE'"},
}

// FilterFor returns a selector, or either vendor's filter, as a JMS client of the given version would have sent it. A
// client deletes a durable subscription whose filter differs from its own, and another kind of client may have made it.
// Both vendors' clients speak VersionHornetQ23, each with its own names, so that version gets the text as it is.
func FilterFor(v Version, text string) string {
	if v == VersionHornetQ23 {
		return text
	}
	column := 1
	if v.HornetQ() {
		column = 2
	}
	list := tokenize(text)
	for i, t := range list {
		for _, names := range clientNames {
			if slices.Contains(names[:], t.text) {
				list[i].text = names[column]
			}
		}
	}
	return list.String() + text[len(strings.TrimRight(text, whiteSpace)):]
}
