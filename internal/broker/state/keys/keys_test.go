package keys

import (
	"fmt"
	"strings"
	"testing"
)

func TestKeysHaveTheDocumentedLayout(t *testing.T) {
	const one, two, three = " 0000000000000001", " 0000000000000002", " 0000000000000003"
	for want, key := range map[string][]byte{
		"0107 30" + one + two:                       AppendNumbered(nil, 0x107, Message, uint64(1), 2),
		"0107 13 ff00000000000000" + one + two:      AppendOutcome(nil, 0x107, [16]byte{0: 0xff, 15: 1}, 2),
		"0107 04" + one + two + three:               AppendPart(nil, 0x107, 1, 2, 3),
		"0107 33" + one + two + three:               AppendDelivery(nil, 0x107, 1, 2, 3),
		"0107 16" + one + " 00000002":               AppendSender(nil, 0x107, 1, 2),
		"0107 18" + one + two + three + " 00000004": AppendResult(nil, 0x107, 1, 2, 3, 4),
		"0107 1a" + one + " 02":                     AppendStoredID(nil, 0x107, 1, 2),
		"0107 26" + one + " 00000002":               AppendGroup(nil, 0x107, Group, 1, 2),
		"0107 26 00000000000002":                    PrefixEnd(AppendID(nil, 0x107, Group, uint64(0x1ff))),
	} {
		if got := fmt.Sprintf("%x", key); got != strings.ReplaceAll(want, " ", "") {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
