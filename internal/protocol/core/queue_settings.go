package core

// nameWidth is the width of a queue setting that is a name.
const nameWidth = -1

// queueSetting is one of the nullable fields that end a CreateQueue.
type queueSetting struct {
	name string
	// width is the value's size in bytes, or nameWidth.
	width int
	// harmless reports whether the broker behaves as the value asks. A name's value is its length.
	harmless func(v int64) bool
}

func isZero(v int64) bool        { return v == 0 }
func isSet(v int64) bool         { return v != 0 }
func isNotPositive(v int64) bool { return v <= 0 }
func isAnything(int64) bool      { return true }

// queueSettings is in wire order. Read only.
var queueSettings = []queueSetting{
	{"exclusive", 1, isZero},
	{"last-value", 1, isZero},
	{"last-value-key", nameWidth, isZero},
	{"non-destructive", 1, isZero},
	{"consumers-before-dispatch", 4, isNotPositive},
	{"delay-before-dispatch", 8, isNotPositive},
	{"group-rebalance", 1, isZero},
	{"group-buckets", 4, func(v int64) bool { return v == NoLimit }},
	{"auto-delete", 1, isZero},
	// These two have no effect without auto-delete.
	{"auto-delete-delay", 8, isAnything},
	{"auto-delete-message-count", 8, isAnything},
	{"group-first-key", nameWidth, isZero},
	{"ring-size", 8, isNotPositive},
	{"enabled", 1, isSet},
	{"group-rebalance-pause-dispatch", 1, isZero},
}

// readQueueSettings consumes as many settings as the client's release knows, and names those that are not harmless.
func readQueueSettings(c *coder) (unsupported []string) {
	for _, s := range queueSettings {
		if !c.more() || !c.present(false) {
			continue
		}
		var v int64
		if s.width == nameWidth {
			v = int64(len(c.encodedName()))
		} else {
			v = signExtend(c.Number(s.width), s.width)
		}
		if !s.harmless(v) {
			unsupported = append(unsupported, s.name)
		}
	}
	return unsupported
}

// skipQueueDefaults passes over the first six queue settings, which an AddressInfo has as defaults. It writes nulls.
func skipQueueDefaults(c *coder) {
	for _, s := range queueSettings[:6] {
		switch {
		case !c.more() || !c.present(false):
		case s.width == nameWidth:
			c.encodedName()
		default:
			c.Take(s.width)
		}
	}
}

// signExtend interprets the low width bytes of v as a signed number.
func signExtend(v uint64, width int) int64 {
	shift := 64 - 8*width
	return int64(v) << shift >> shift
}
