package migrate

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var startTag = regexp.MustCompile(`<([\w:-]+)(?:\s+[\w:.-]+="[^"]*")*\s*(/?)>`)

// withCanaries returns copies of an XML file, each with one more attribute or element after the offset from.
func withCanaries(text string, from int) (all []string) {
	for _, at := range startTag.FindAllStringSubmatchIndex(text, -1) {
		if at[0] < from {
			continue
		}
		child := "><canary>hush</canary>"
		if at[4] < at[5] {
			child += "</" + text[at[2]:at[3]] + ">"
		}
		all = append(all, text[:at[3]]+` canary="hush"`+text[at[3]:], text[:at[4]]+child+text[at[1]:])
	}
	return all
}

func TestWhateverIsAddedToAFileIsNamedInTheReport(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	files, err := filepath.Glob("testdata/*/*.xml")
	testkit.Must(t, err)
	for _, file := range append(files, "testdata/artemis/etc/broker.xml", "testdata/artemis/etc/addresses.xml") {
		raw, err := os.ReadFile(file)
		testkit.Must(t, err)
		copies := withCanaries(string(raw), strings.Index(string(raw), `<subsystem xmlns="`+subsystemSpace))
		if len(copies) == 0 {
			t.Errorf("%s has no tags", file)
		}
		for _, text := range copies {
			source, names := contents(file, text)
			source.Read = func(_ context.Context, name string) ([]byte, error) {
				if name == file {
					return []byte(text), nil
				}
				return os.ReadFile(name)
			}
			translator := Artemis
			if strings.HasSuffix(file, "activemq.xml") {
				translator = ActiveMQ
			}
			r, err := translator(t.Context(), source, names)
			testkit.Must(t, err)
			if notes := notesOf(r); !strings.Contains(notes, "canary") || strings.Contains(notes, "hush") {
				at := strings.Index(text, "canary")
				t.Errorf("%s: it is not named, or its value is shown, after %q", file, text[max(0, at-60):at])
			}
		}
	}
}

func TestSettingsOutsideOfXMLElementsAreReported(t *testing.T) {
	t.Parallel()
	const jaas = "<broker><plugins><jaasAuthenticationPlugin/></plugins></broker>"
	connector := func(uri string) []string {
		return []string{"a.xml", within("broker/transportConnectors", `<transportConnector uri="`+uri+`"/>`)}
	}
	artemis := func(xml string) []string { return []string{"a.xml", core(xml)} }
	login := func(modules string) []string {
		return []string{"a.xml", jaas, "login.config", "r { " + modules + " };"}
	}
	for _, c := range []struct {
		translator func(context.Context, Source, []string) (*Result, error)
		files      []string
		want       string
	}{
		{Artemis, artemis(acceptor("tcp://u:hush@mq:1?keyStorePassword=hush")), "on mq:1"},
		{Artemis, artemis(acceptor("tcp://mq:1?needClientAuth=true")), "tls-require-client-cert"},
		{Artemis, artemis(acceptor(`<param key="need-client-auth" value="true"/>`)), "tls-require-client-cert"},
		{Artemis, artemis(acceptor("tcp://mq:1?anycastPrefix=q/")), "reaches another address"},
		{Artemis, artemis(acceptor("tcp://mq:1?anycastPrefix=/queue/")), "anycastPrefix: " + asksForNothing},
		{Artemis, artemis(tags("connectors", tags("connector", "tcp://mq?odd=hush"))), "[connector odd]"},
		{Artemis, artemis(tags("addresses", "hush")), "addresses: its value is not used"},
		{Artemis, artemis(tags("security-enabeld", "false")), "misspelt"},
		{Artemis, artemis(settings("a", tags("expiry-delay", "1", "max-expiry-delay", "2"))), "override it"},
		{ActiveMQ, connector("ssl://0.0.0.0:1?transport.needClientAuth=true"), "tls-require-client-cert"},
		{ActiveMQ, connector("wss://0.0.0.0:1"), `"listen-wss"`},
		{ActiveMQ, []string{"a.xml", within("broker/destinations", `<queue name="a?x=1"/>`)}, "options after its name"},
		{ActiveMQ, []string{"a.xml", jaas, "credentials.properties", "spare=hush"}, "spare: nothing"},
		{ActiveMQ, login("bank.Guard required pin=hush;"), "unsupported Guard"},
		{ActiveMQ, login("a.PropertiesLoginModule required odd=hush;"), "unsupported odd"},
		{ActiveMQ, login("a.PropertiesLoginModule required; a.LDAPLoginModule required;"), "had to pass it"},
		{OpenMQ, []string{"d", query("a", "Queue", "FLOW_CONTROL", "true\nOdd  1")}, `unsupported destination "a": Odd`},
		{OpenMQ, []string{"d", query("a", "Queue", "FLOW_CONTROL", "true\nDestination State PAUSED")}, "queue pause"},
		{OpenMQ, []string{"a", openAccess + "topic.t.browse.deny.user=*"}, "topic.t.browse.deny.user: it decided nothing"},
	} {
		source, names := contents(c.files...)
		r, err := c.translator(t.Context(), source, names)
		testkit.Must(t, err)
		if notes := notesOf(r); !strings.Contains(notes, c.want) || strings.Contains(notes, "hush") {
			t.Errorf("%q: want %q, and no password, in\n%s", c.files, c.want, notes)
		}
	}
}

func TestANoteNamesTheAddressesThatItAffects(t *testing.T) {
	t.Parallel()
	artemis, err := translate(core(queues("a.x", "b") + settings("a.#", tags("default-non-destructive", "true")) +
		diverting("jms.queue.in", "b, c", tags("transformer-class-name", "T")) + tags("broker-plugins", "<p/>") +
		tags("federations", `<include address-match="${region}"/><exclude address-match="b"/>`)))
	testkit.Must(t, err)
	classic, err := translateClassic(within("broker", within(policyEntries, `<policyEntry queue="a.>" memoryLimit="1"/>`)+
		within("networkConnectors/networkConnector/staticallyIncludedDestinations", `<topic physicalName="t"/>`)), "a.x")
	testkit.Must(t, err)
	notes := slices.Concat(artemis.Notes, classic.Notes)
	for item, want := range map[string]string{
		"default-non-destructive": "a.# a.x", "divert": "b c in", "broker-plugins": "#", "federations": "eu",
		"memoryLimit": "a.# a.x", "networkConnectors": "t",
	} {
		at := slices.IndexFunc(notes, func(n Note) bool { return strings.Contains(n.Item, item) })
		if at < 0 || strings.Join(notes[at].Addresses, " ") != want {
			t.Errorf("%s does not affect %s: %v", item, want, notes)
		}
	}
}
