package selector

import "testing"

func TestHintNamesACommonSlip(t *testing.T) {
	for text, want := range map[string]string{
		`region = "EU"`:           `"EU" names a property; write text as 'EU'`,
		`region IN ("EU", "US")`:  `"EU" names a property; write text as 'EU'`,
		`region = EU`:             `EU names a property; write text as 'EU'`,
		`orderNo = '4711'`:        `'4711' is text; write a number as 4711`,
		`orderNo = 4711`:          `4711 is a number; if it was sent as text, write '4711'`,
		`region LIKE 'E*'`:        `* is a plain character; write 'E%' for any ending`,
		`region = 'EU'`:           "",
		`"m.x-opt-kind" = 'sale'`: "",
		`paid = TRUE AND n >= 5`:  "",
	} {
		if got := Hint(text); got != want {
			t.Errorf("%s: the hint is %q, want %q", text, got, want)
		}
	}
}
