package command

import (
	"strings"
	"testing"
)

func TestTemporaryNamesRoundTripAsOneWord(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		"a", "temporary_destination://queue/10.0.0.1/5/1", "::1:::", "a.*.#", "%2E%", "@\n", "é",
	} {
		for _, routing := range []Routing{Anycast, Multicast} {
			address := TemporaryAddress(routing, name)
			if got, ok := TemporaryName(address); !ok || got != name || TemporaryRouting(address) != routing {
				t.Errorf("%q becomes %q, and then %q", name, address, got)
			}
			if !IsTemporary(address) || strings.ContainsAny(address, ".\n") || strings.Contains(address, "::") {
				t.Errorf("%q becomes %q", name, address)
			}
		}
	}
	for _, address := range []string{"a", "temp-queue:01-02", "temp-queue:@a.b", "temp-queue:@%zz", "temp-queue:@%2e"} {
		if name, ok := TemporaryName(address); ok {
			t.Errorf("%q is taken for %q", address, name)
		}
	}
}
