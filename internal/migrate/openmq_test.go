package migrate

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

const openAccess = "version=" + accessControlVersion + "\nconnection.NORMAL.allow.user=*\n"

// recorded returns the files that a real Open MQ wrote, as pairs for contents.
func recorded(tb testing.TB, change func(text string) string) (pairs []string) {
	tb.Helper()
	for _, name := range []string{"config.properties", "passwd", "accesscontrol.properties", "destinations.txt"} {
		text, err := os.ReadFile(filepath.Join("testdata", "openmq", name))
		if err != nil {
			tb.Fatal(err)
		}
		pairs = append(pairs, name, change(string(text)))
	}
	return pairs
}

func translateOpenMQ(t *testing.T, pairs ...string) (*Result, error) {
	source, names := contents(pairs...)
	return OpenMQ(t.Context(), source, names)
}

func query(name, kind, behavior, useDMQ string) string {
	return "Destination Name " + name + "\nDestination Type " + kind + "\nMax Number of Messages 5\n" +
		"Max Total Message Bytes unlimited (-1)\nLimit Behavior " + behavior + "\nUse Dead Message Queue " + useDMQ + "\n"
}

func TestEveryWayToSaveOpenMQFilesGivesTheSameDefinitions(t *testing.T) {
	t.Parallel()
	original, err := translateOpenMQ(t, recorded(t, strings.Clone)...)
	if err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(string) string{
		"CRLF":     strings.NewReplacer("\n", " \r\n").Replace,
		"tabs":     strings.NewReplacer("    ", "\t").Replace,
		"indented": strings.NewReplacer("\n", "\n\n  ").Replace,
		"Latin-1":  func(text string) string { return "# K\xf6ln\n" + text },
		"PowerShell's UTF-16": func(text string) string {
			var wide []byte
			for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
				wide = append(wide, byte(unit), byte(unit>>8))
			}
			return string(wide)
		},
	} {
		r, err := translateOpenMQ(t, recorded(t, change)...)
		example{want: valid(t, original)}.check(t, name, r, err)
	}
}

func TestOpenMQSettingsKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	const sends = "queue.*.produce.allow.user=*\ntopic.*.produce.allow.user=*\n"
	for name, c := range map[string]struct {
		files      []string
		want, note string
	}{
		"without queries nothing has a limit": {
			[]string{"c", "imq.autocreate.destination.limitBehavior=REMOVE_OLDEST"},
			`'#':{'dead-letter-address':'mq.sys.dmq','expiry-address':'mq.sys.dmq','max-failures':0,'redelivery-delay':0}`,
			"not given",
		},
		"limits for new destinations": {
			[]string{"c", "imq.autocreate.destination.maxTotalMsgBytes=3K", "d", query("a", "Queue", "FLOW_CONTROL", "true")},
			`'max-bytes':3072,'max-failures':0,'max-messages':100000,'redelivery-delay':0,'when-full':'refuse'}`, "",
		},
		"one switch for creation": {[]string{"c", "imq.autocreate.topic=false"}, `'#':{'auto-create':false`, "one setting"},
		"a queue and a topic share a name": {
			[]string{"d", query("a", "Queue", "REMOVE_OLDEST", "false") + query("a", "Topic", "FLOW_CONTROL", "false")},
			`'a':{'dead-letter-address':'','expiry-address':'','max-bytes':0,'max-messages':0}`, "cannot be both",
		},
		"a denied user has its own role": {
			[]string{"a", openAccess + sends + "connection.NORMAL.deny.user=x", "p", "x:0:user:1\ny:0:user:1"},
			`'roles':{'user':{'grants':{'#':['send']}}},'users':{'x':{},'y':{'roles':['user']}}`, "has no grants",
		},
		"a rule names a queue": {
			[]string{"a", openAccess + "queue.a.browse.allow.group=user"},
			`'roles':{'user':{'grants':{'a':['browse']}}}`, `"a" was declared as a queue`,
		},
		"access control is off": {
			[]string{"c", "imq.accesscontrol.enabled=false", "a", openAccess},
			`'user':{'grants':{'#':['send','consume','browse','create']}}`, "",
		},
		"users come from LDAP": {
			[]string{
				"c", "imq.authentication.type=basic\nimq.authentication.basic.user_repository=ldap",
				"a", openAccess + sends, "p", "x:0:user:1",
			},
			`'roles':{'user':{'grants':{'#':['send']}}}}`, `ldap-roles: "user=user"`,
		},
		"a typo in a rule": {[]string{"a", openAccess + "queue.a.prodcue.deny.user=*"}, "", "is it misspelt?"},
		"a password":       {[]string{"c", "imq.keystore.password=hush"}, "", `imq.keystore.password: set "listen-tls"`},
	} {
		r, err := translateOpenMQ(t, c.files...)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got, notes := valid(t, r), notesOf(r); !strings.Contains(got, c.want) ||
			!strings.Contains(notes, c.note) || strings.Contains(notes, "hush") {
			t.Errorf("%s:\n got %s\nwant %s\nand %q in\n%s", name, got, c.want, c.note, notes)
		}
	}
}

func TestWrongOpenMQFilesAreRefusedWithTheCause(t *testing.T) {
	t.Parallel()
	whole := query("a", "Queue", "FLOW_CONTROL", "true")
	for text, want := range map[string]string{
		"":                                    "not one of Open MQ's files",
		"<configuration/>":                    "not one of Open MQ's files",
		"Listing all the destinations on":     "shows no settings",
		"Zielname\n------------------":        "in English",
		whole[:strings.Index(whole, "Limit")]: `needs one line "Limit Behavior"`,
		strings.Repeat("Querying the destination where:\n", 2) + whole: "2 queries but only 1",
		query("a", "Queue", "WAIT", "true"):                            "is not FLOW_CONTROL",
		"imq.autocreate.destination.maxNumMsgs=1,000":                  "not a limit",
		"imq.autocreate.queue=yes":                                     "neither true nor false",
		"queue.*.produce.allow.user=*":                                 "without the line version=",
		openAccess + "topic.a.>.consume.deny.user=x":                   "refuses this wildcard",
		"x:0:user:1\ny:hush\n":                                         "line 2: it is not NAME:PASSWORD",
	} {
		if _, err := translateOpenMQ(t, "file", text); err == nil || !strings.Contains(err.Error(), want) ||
			!strings.HasPrefix(err.Error(), "file: ") || strings.Contains(err.Error(), "hush") {
			t.Errorf("%.80q: %v, want %q", text, err, want)
		}
	}
}

// FuzzOpenMQ checks that whatever is translated can be applied, and that no grant fails the final check.
func FuzzOpenMQ(f *testing.F) {
	pairs := recorded(f, strings.Clone)
	f.Add(pairs[1], pairs[3], pairs[5], query("a", "Topic", "REMOVE_OLDEST", "true"))
	f.Fuzz(func(t *testing.T, a, b, c, d string) {
		if r, err := translateOpenMQ(t, "a", a, "b", b, "c", c, "d", d); err == nil {
			valid(t, r)
		} else if strings.Contains(err.Error(), "would gain") {
			t.Error(err)
		}
	})
}
