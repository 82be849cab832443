package migrate

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/migrate"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const newsXML = `<core xmlns="urn:activemq:core"><security-settings><security-setting match="news">
<permission type="createNonDurableQueue" roles="r1"/><permission type="deleteNonDurableQueue" roles="r1"/>
<permission type="consume" roles="r2"/><permission type="send" roles="r3"/></security-setting></security-settings>
<addresses><address name="news"><multicast/></address></addresses></core>`

// The one difference is in docs/moving/artemis.md.
func TestArtemisAndItsMigrationRefuseTheSameCalls(t *testing.T) {
	needsOldBroker(t)
	t.Parallel()
	source := files(map[string]string{"broker.xml": newsXML, "roles.properties": rolesFile})
	result, err := migrate.Artemis(t.Context(), source, []string{"broker.xml", "roles.properties"})
	if err != nil {
		t.Fatal(err)
	}
	const password = "a long password"
	c, file := startMigrated(t, result), filepath.Join(t.TempDir(), "password")
	c.Check(os.WriteFile(file, []byte(password), 0o600))
	for _, user := range users {
		cluster.CLI(t, c.Leader().Admin, "", "user", "passwd", user, "--password-file", file)
	}
	cluster.CLI(t, c.Leader().Admin, "", "grant", "set", "r2", "news=view")
	output := clients.Run(t, realBrokers, "RefusedCalls", newsXML, t.TempDir(), c.Leader().AMQP,
		strings.Join(users, ","), password)
	for user, refused := range map[string][2]string{ // by Artemis, and by OncemQ
		"r1":       {"send, createConsumer", "createProducer, createConsumer"},
		"r2":       {"send, createConsumer", "send, createConsumer"},
		"r3":       {"createConsumer", "createConsumer"},
		"r1+r2":    {"send", "send"},
		"r1+r2+r3": {},
	} {
		if want := fmt.Sprintf("user %s: [%s] [%s]", user, refused[0], refused[1]); !strings.Contains(output, want) {
			t.Errorf("want %s in:\n%s", want, output)
		}
	}
}
