package frontend

import "testing"

func TestAliasesNameWhatTheClientRejects(t *testing.T) {
	for address, alias := range map[string]string{
		"order-events": "$$order$2Devents", "1st": "$$1st", "a/$é😀.*": "$$a$2F$24é$F0$9F$98$80.*", "$$a": "$$$24$24a",
	} {
		got := string(appendAlias(nil, []byte(address)))
		if !needsAlias([]byte(address)) || got != alias || resolveAlias(alias) != address {
			t.Errorf("%q has the alias %q, and %q resolves to %q", address, got, alias, resolveAlias(alias))
		}
	}
	for _, name := range []string{"orders", "DLQ.a_1", "$é€", "a.>"} {
		if needsAlias([]byte(name)) {
			t.Errorf("%q needs no alias", name)
		}
	}
	for _, name := range []string{"orders", "$$", "$$orders", "$$a$2d", "$$a$2", "$$a$", "$$$61-", "$$a$FF"} {
		if got := resolveAlias(name); got != name {
			t.Errorf("%q is no alias, but resolves to %q", name, got)
		}
	}
}
