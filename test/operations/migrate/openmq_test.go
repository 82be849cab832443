package migrate

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/migrate"
	"github.com/oncemq/oncemq/test/harness/clients"
)

// accounts has pairs of a user and its group. No rule names the last user.
var accounts = [][2]string{{"u1", "g1"}, {"u2", "g2"}, {"u3", "g1"}}

func accessControlFile(d dice) string {
	text := "version=JMQFileAccessControlModel/100\nconnection.NORMAL.allow.user=*\n"
	resources := []string{"connection.NORMAL", "connection.ADMIN", "connection.ADMIN", "queue.create", "topic.create"}
	for range 12 {
		operation := d.pick("produce", "consume", "browse")
		topic := d.name(".", "a", "b", "*", d.pick("a", "**")) + d.pick("", "", ">")
		resources = append(resources, d.pick("queue.*", "topic.*", "queue."+d.name(".", "a", "b"), "topic."+topic,
			"topic."+d.pick(">", "**", topic, topic))+"."+operation)
	}
	for _, resource := range strings.Fields("queue.*.produce queue.*.consume queue.*.browse topic.*.produce " +
		"topic.*.consume queue.create topic.create") {
		if !d.oneIn(4) {
			text += resource + ".allow.user=*\n"
		}
	}
	for range d.IntN(16) {
		text += d.pick(resources...) + d.pick(".allow", ".deny") +
			d.pick(".user="+d.some("u1", " u2", d.pick("*", "u9")), ".group="+d.some("g1", "g2", d.pick("*", "g9"))) + "\n"
	}
	return text
}

// destinations returns some destinations by name, and the part of imqcmd's output that the command needs for them.
func destinations(d dice) (kinds map[string]string, text string) {
	kinds = map[string]string{}
	for range 1 + d.IntN(5) {
		if name := d.name(".", "a", "b"); kinds[name] == "" {
			kinds[name] = d.pick("queue", "topic")
			text += fmt.Sprintf("Destination Name  %s\nDestination Type  %s\nMax Number of Messages  1\n"+
				"Max Total Message Bytes  1\nLimit Behavior  FLOW_CONTROL\nUse Dead Message Queue  true\n", name, kinds[name])
		}
	}
	return kinds, text
}

// questionFor returns what Open MQ checks where OncemQ checks a permission. Topics have no browsers.
func questionFor(right command.Permission, kind, name string) string {
	switch {
	case right == command.PermSend:
		return kind + " produce " + name
	case right == command.PermConsume, right == command.PermBrowse && kind == "topic":
		return kind + " consume " + name
	case right == command.PermBrowse:
		return kind + " browse " + name
	case right == command.PermCreate:
		return kind + " create"
	}
	return "connection ADMIN"
}

// askOpenMQ returns the questions that Open MQ allows under an access control file.
func askOpenMQ(t *testing.T, openMQ *clients.Program, text string, names []string) map[string]bool {
	t.Helper()
	file := filepath.Join(t.TempDir(), "accesscontrol.properties")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var questions []string
	for _, account := range accounts {
		who := account[0] + " " + account[1] + " "
		questions = append(questions, who+"connection NORMAL")
		for right := command.PermSend; right&command.AllPerms != 0; right <<= 1 {
			for _, name := range names {
				questions = append(questions, who+questionFor(right, "queue", name), who+questionFor(right, "topic", name))
			}
		}
	}
	questions = slices.Compact(slices.Sorted(slices.Values(questions)))
	allowed := map[string]bool{}
	for question := range strings.SplitSeq(openMQ.Ask(file+"\t"+strings.Join(questions, "\t"), "result"), "\t") {
		allowed[question] = true
	}
	return allowed
}

func TestNoMigratedOpenMQConfigurationGrantsMore(t *testing.T) {
	needsOldBroker(t)
	t.Parallel()
	home := t.TempDir()
	openMQ := clients.Start(t, realBrokers, "-Dimq.home="+home, "-Dimq.varhome="+home, "OpenMqAccess")
	var exact [3]tally // by the number of kinds that a name can have
	for _, seed := range seeds() {
		d := newDice(seed)
		access := accessControlFile(d)
		kinds, queried := destinations(d)
		result, err := migrate.OpenMQ(t.Context(), files(map[string]string{
			"access": access, "queried": queried, "passwd": "u1:0:g1:1\nu2:0:g2:1\nu3:0:g1:1\n",
		}), []string{"access", "queried", "passwd"})
		if err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, access)
		}
		for kind, names := range map[string][]string{"queue": result.Definitions.Queues, "topic": result.Definitions.Topics} {
			for _, name := range names {
				if kinds[name] == "" { // the definitions rule out the other kind
					kinds[name] = kind
				}
			}
		}
		names := allNames(d, ".", "a", "b", "z")
		allowed, cluster := askOpenMQ(t, openMQ, access, names), apply(t, result.Definitions)
		for _, account := range accounts {
			for _, name := range names {
				possible := []string{"queue", "topic"}
				if kinds[name] != "" {
					possible = []string{kinds[name]}
				}
				had := hadInOpenMQ(allowed, account, possible, name)
				for right := command.PermSend; right&command.AllPerms != 0; right <<= 1 {
					if has := cluster.Permit(account[0]).Allows(right, name); had&right != 0 {
						exact[len(possible)].count(has)
					} else if has {
						written, _ := json.Marshal(result.Definitions)
						t.Fatalf("seed %d: %s gains %s on %s\n%s%s", seed, account[0], right, name, access, written)
					}
				}
			}
		}
	}
	t.Logf("%d configurations: no permission gained", len(seeds()))
	exact[1].require(t, "permissions on declared destinations", 97)
	exact[2].require(t, "permissions on other names", 70)
}

// hadInOpenMQ returns what a user could do with a name, whichever of the kinds it had.
func hadInOpenMQ(allowed map[string]bool, account [2]string, kinds []string, name string) (had command.Permission) {
	who := account[0] + " " + account[1] + " "
	for right := command.PermSend; right&command.ClientPerms != 0; right <<= 1 {
		denied := func(kind string) bool { return !allowed[who+questionFor(right, kind, name)] }
		if allowed[who+"connection NORMAL"] && !slices.ContainsFunc(kinds, denied) {
			had |= right
		}
	}
	if allowed[who+"connection ADMIN"] {
		had |= command.PermCreate | command.PermDelete | command.PermManage | command.PermView
	}
	return had
}
