package features

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/slapd"
)

func TestDirectoryAccountsLogInWithEveryClient(t *testing.T) {
	t.Parallel()
	var flags []string
	for _, setting := range append(slapd.Start(t).Settings(), "openmq-login=basic") {
		flags = append(flags, "--"+setting)
	}
	// From 6.3 on, only the jars of Open MQ's resource adapter can send a password.
	names := oneOr([]string{
		"imqra-6.5.0", "imq-4.5.2", "imq-5.1.4", clients.NewestHornetQ, clients.NewestArtemis, clients.NewestActiveMQ,
		clients.Qpid,
	})
	b := startBroker(t, 1, flags...)
	eachClient(t, b, names, func(t *testing.T, s scope, client string) {
		s.run(client, "AccessFeatures.failToLogIn", "user="+s.prefix)
		s.run(client, "AccessFeatures.work", "user=Ben", "password="+slapd.Password)
		if users := cli(t, b, "user", "ls"); !strings.Contains(users, "ldap:ben") {
			t.Errorf("users: %s", users)
		}
	})
}
