package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/oncemq/oncemq/internal/admin/definitions"
)

// translate translates the file /etc/broker.xml. files has pairs of a name and a content, for it to include.
func translate(broker string, files ...string) (*Result, error) {
	files = append(files, "/etc/broker.xml", broker)
	return Artemis(context.Background(), Source{
		Read: func(_ context.Context, name string) ([]byte, error) {
			if i := slices.Index(files, name); i >= 0 {
				return []byte(files[i+1]), nil
			}
			return nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
		},
		Property: func(name string) (string, bool) { return "eu", name == "region" },
	}, []string{"/etc/broker.xml"})
}

func core(content string) string {
	return `<configuration xmlns:xi="http://www.w3.org/2001/XInclude"><core>` + content + `</core></configuration>`
}

func queues(names ...string) string {
	text := "<addresses>"
	for _, name := range names {
		text += `<address name="` + name + `"><anycast/></address>`
	}
	return text + "</addresses>"
}

func acceptor(url string) string {
	return `<acceptors><acceptor name="a">` + url + "</acceptor></acceptors>"
}

// settings takes pairs of a match and its content.
func settings(pairs ...string) string {
	text := "<address-settings>"
	for pair := range slices.Chunk(pairs, 2) {
		text += `<address-setting match="` + pair[0] + `">` + pair[1] + "</address-setting>"
	}
	return text + "</address-settings>"
}

// senders takes pairs of a match and the roles that may send to it.
func senders(pairs ...string) string {
	text := "<security-settings>"
	for pair := range slices.Chunk(pairs, 2) {
		text += `<security-setting match="` + pair[0] + `"><permission type="send" roles="` + pair[1] + `"/>` +
			"</security-setting>"
	}
	return text + "</security-settings>"
}

// valid returns the definitions as JSON with single quotes, and checks that "def apply" would accept them.
func valid(t *testing.T, r *Result) string {
	t.Helper()
	text, _ := json.Marshal(r.Definitions)
	if _, err := definitions.Parse(text); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	// Every result has a limit for all addresses. It is left out where it is that of the old brokers' default.
	shown := *r.Definitions
	shown.Policies = maps.Clone(shown.Policies)
	for _, pattern := range []string{"#", "DLQ.#"} {
		settings := maps.Clone(shown.Policies[pattern])
		switch limit, ok := settings["max-failures"]; {
		case !ok:
			t.Errorf("%s leaves %s to OncemQ's default retries", text, pattern)
		case fmt.Sprint(limit) != "10":
		case len(settings) == 1:
			delete(shown.Policies, pattern)
		default:
			delete(settings, "max-failures")
			shown.Policies[pattern] = settings
		}
	}
	text, _ = json.Marshal(&shown)
	return strings.ReplaceAll(string(text), `"`, "'")
}

func notesOf(r *Result) string {
	var lines []string
	for _, n := range r.Notes {
		lines = append(lines, fmt.Sprintf("%s %s: %s %s", n.Kind, n.Item, n.Text, n.Contents))
	}
	return strings.Join(lines, "\n")
}

func TestSettingsKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	const limit, fail = "<max-size-bytes>1 kb</max-size-bytes>", "<address-full-policy>FAIL</address-full-policy>"
	const ttl = "<expiry-delay>5</expiry-delay>"
	for name, c := range map[string]struct{ xml, want, note string }{
		"a paging threshold is no limit": {settings("a", limit), `{}`, "does not page"},
		"a paging limit is one": {
			settings("a", "<page-limit-bytes>2G</page-limit-bytes><page-full-policy>DROP</page-full-policy>"),
			`{'policies':{'a':{'max-bytes':2147483648,'when-full':'refuse'}}}`, "not dropped",
		},
		"a limit inherits its policy": {
			settings("#", fail, "a", limit), `{'policies':{'a':{'max-bytes':1024,'when-full':'refuse'}}}`, "",
		},
		"a queue for each address is the default": {
			settings("#", "<dead-letter-address>DLA</dead-letter-address>"+
				"<auto-create-dead-letter-resources>true</auto-create-dead-letter-resources>"), `{}`, "DLQ.NAME",
		},
		"a topic cannot take dead letters": {
			`<topic name="t"/>` + settings("#", "<dead-letter-address>jms.topic.t</dead-letter-address>"),
			`{'topics':['t']}`, "is a topic",
		},
		"other wildcards": {
			"<wildcard-addresses><any-words>&gt;</any-words><single-word>+</single-word></wildcard-addresses>" +
				settings("a.+.&gt;", ttl),
			`{'policies':{'a':{'default-ttl':0},'a.#':{'default-ttl':5}}}`, "clients must subscribe",
		},
		"another delimiter": {
			"<wildcard-addresses><delimiter>/</delimiter></wildcard-addresses>" + queues("a/b", "a/b/c") +
				settings("a/*", ttl), `{'queues':['a/b','a/b/c'],'policies':{'a/b':{'default-ttl':5}}}`, "whole word",
		},
		"another winner": {
			settings("*.eu", ttl, "a.#", "<expiry-delay>6</expiry-delay>"),
			`{'policies':{'*.eu':{'default-ttl':5},'a.#':{'default-ttl':6},'a.eu':{'default-ttl':5}}}`, "",
		},
		"two matches become one": {
			settings("#", ttl, "jms.topic.#", "<expiry-delay>6</expiry-delay>"),
			`{'policies':{'#':{'default-ttl':6}}}`, "has the safer one",
		},
		"a value out of range": {
			settings("a", "<redelivery-delay-multiplier>0.5</redelivery-delay-multiplier>"), `{}`, "at least 1",
		},
		"a typo": {
			settings("a", "<expiry-dealy>5</expiry-dealy>"), `{}`,
			`unsupported address-setting "a": expiry-dealy: it is misspelt, or`,
		},
		"a password needs a setting": {acceptor("tcp://localhost:61616"), `{}`, `"sasl-plain"`},
		"so it does with TLS":        {acceptor("tcp://mq:1?sslEnabled=true;protocols=HORNETQ"), `{}`, `"sasl-plain"`},
		"other machines need TLS":    {acceptor("tcp://0.0.0.0:61616"), `{}`, `other machines need "listen-tls"`},
		"AMQP has no core listener":  {acceptor("tcp://mq:1?protocols=AMQP"), `{}`, `set "listen" in`},
		"a repeat": {
			settings("a", "<expiry-delay>4</expiry-delay>"+ttl), `{'policies':{'a':{'default-ttl':5}}}`,
			"repeated",
		},
		"properties": {queues("a.${region}.${tier:gold}"), `{'queues':['a.eu.gold']}`, "${tier} is not set"},
		"bad names":  {queues("a.#", "$sys", "a::b", "activemq.notifications"), `{}`, "a wildcard is not declared"},
		"both kinds": {`<queue name="a"/><topic name="a"/>`, `{'queues':['a']}`, "cannot be both"},
		"an exception does not widen access": {
			queues("open", "secret.a") + senders("#", "all", "secret.#", "few"),
			`{'queues':['open','secret.a'],'roles':{'all':{'grants':{'open':['send'],` +
				`'temp-queue':['send'],'temp-topic':['send']}},'few':{'grants':{'secret.#':['send']}}}}`, `not on "secret.#"`,
		},
		"a built-in role's name": {
			senders("a", "admin"), `{'roles':{'admin-2':{'grants':{'a':['send']}}}}`,
			"built-in",
		},
	} {
		r, err := translate(core(c.xml))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := valid(t, r); got != c.want || !strings.Contains(notesOf(r), c.note) {
			t.Errorf("%s:\n got %s\nwant %s\nand %q in\n%s", name, got, c.want, c.note, notesOf(r))
		}
	}
}

func TestARoleWithTooManyGrantsIsSplit(t *testing.T) {
	t.Parallel()
	var pairs []string
	for i := range 70 {
		pairs = append(pairs, fmt.Sprint("q", i), "r")
	}
	r, err := translate(core(senders(pairs...) + `<user name="u"><role name="r"/></user>`))
	if err != nil {
		t.Fatal(err)
	}
	valid(t, r)
	if f := r.Definitions; len(f.Roles["r-2"].Grants) != 6 || !slices.Equal(f.Users["u"].Roles, []string{"r", "r-2"}) {
		t.Errorf("got %+v", f)
	}
}

func TestEveryWayToSaveAFileGivesTheSameQueue(t *testing.T) {
	t.Parallel()
	declared := func(encoding string) string { return `<?xml version="1.0" encoding="` + encoding + `"?>` + "\r\n" }
	plain := core(queues("Köln"))
	var wide []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + declared("UTF-16") + plain)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for name, text := range map[string]string{
		"a byte-order mark": "\ufeff" + declared("UTF-8") + plain,
		"UTF-16":            string(wide),
		"Latin-1":           declared("ISO-8859-1") + core(queues("K\xf6ln")),
		"a reference":       core(queues("K&#246;ln")),
		"an entity":         `<!DOCTYPE c [<!ENTITY o "&#246;"><!ENTITY city 'K&o;ln'>]>` + core(queues("&city;")),
		"a fragment":        queues("Köln"),
		"a prefix":          `<a:core xmlns:a="urn:activemq:core"><a:queue name="Köln"/></a:core>`,
		"a relative file":   core(`<xi:include href="sub/q.xml"/>`),
		"a file URL":        core(`<xi:include href="file:///etc/sub/q.xml"/>`),
		"a copied file":     core(`<xi:include href="C:\broker\etc\beside.xml"/>`),
		"a fallback":        core(`<xi:include href="no.xml"><xi:fallback>` + plain + `</xi:fallback></xi:include>`),
	} {
		r, err := translate(text, "/etc/sub/q.xml", queues("Köln"), "/etc/beside.xml", queues("Köln"))
		if err != nil || valid(t, r) != `{'queues':['Köln']}` {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
}

func TestWrongFilesAreRefusedWithTheCause(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":            "it is not XML",
		"queues: [a]": "it is not XML",
		"<beans/>":    "ActiveMQ Classic",
		"<configuration><appender/></configuration>":                   "not a broker's configuration",
		"<core>\n<addresses>\n</core>":                                 "line 3: invalid XML",
		"<core>\n<addresses>":                                          "invalid XML: unexpected EOF",
		"<core/><core/>":                                               "exactly one root",
		strings.Repeat("<core>", 100):                                  "nest more than 64",
		core(queues("K\xf6ln")):                                        "not UTF-8",
		core(queues("")):                                               "it has no name",
		core(queues("${shop}")):                                        "add --property shop=VALUE",
		core(`<xi:include href="no.xml"/>`):                            "/etc/no.xml: file does not exist",
		core(`<xi:include href="broker.xml"/>`):                        "includes itself",
		core(`<xi:include href="http://broker.invalid/a.xml"/>`):       "only local files",
		core(`<xi:include href="a.xml" xpointer="x"/>`):                "whole XML file",
		`<!DOCTYPE core [<!ENTITY a SYSTEM "a.xml">]><core>&a;</core>`: "not plain text",
		`<!DOCTYPE core [<!ENTITY a "&a;">]><core/>`:                   "not declared before it",
		`<!DOCTYPE core [<!ENTITY a "` + strings.Repeat("x", 1<<12) + `"><!ENTITY b "` + strings.Repeat("&a;", 1<<10) +
			`">]><core>&b;&b;&b;</core>`: "expand to",
		core(settings("a", "<max-size-bytes>1.5G</max-size-bytes>")):           "not a size",
		core(settings("a", "<expiry-delay>5s</expiry-delay>")):                 "not a whole number",
		core(settings("a", "<last-value-queue>y</last-value-queue>")):          "neither true nor false",
		core(settings("a", "<address-full-policy>WAIT</address-full-policy>")): "is not PAGE",
	} {
		if _, err := translate(text); err == nil || !strings.Contains(err.Error(), want) ||
			!strings.HasPrefix(err.Error(), "/etc/broker.xml: ") {
			t.Errorf("%.80q: %v, want %q", text, err, want)
		}
	}
}

// FuzzArtemis checks that whatever is translated can be applied, and that no grant fails the final check.
func FuzzArtemis(f *testing.F) {
	files, _ := filepath.Glob("testdata/hornetq/*.xml")
	for _, file := range append(files, "testdata/artemis/etc/addresses.xml") {
		text, _ := os.ReadFile(file)
		f.Add(string(text))
	}
	f.Add(core("<wildcard-addresses><delimiter>/</delimiter></wildcard-addresses>" + queues("a/b") +
		senders("a/#", "r")))
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := translate(text); err == nil {
			valid(t, r)
		} else if strings.Contains(err.Error(), "would gain") {
			t.Error(err)
		}
	})
}
