package migrate

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestLDAPLoginsBecomeSettings(t *testing.T) {
	files := map[string]string{
		"broker.xml": `<core><security-settings><security-setting match="#"><permission type="send" roles="shop,admin"/>
			</security-setting></security-settings></core>`,
		"login.config": `activemq { // old.LDAPLoginModule required userBase="ou=old";
			org.apache.activemq.artemis.spi.core.security.jaas.LDAPLoginModule required
				connectionURL="ldaps://a:636 ldaps://b" connectionUsername="cn=mq" connectionPassword="hush; now"
				userBase="ou=people" userSearchMatching="(cn={0})" roleBase="ou=groups" roleSearchMatching="(member={0})"
				debug=true; };`,
		"access": "version=JMQFileAccessControlModel/100\nconnection.NORMAL.allow.user=*\nqueue.*.produce.allow.group=shop",
		"config": "imq.authentication.type=basic\nimq.authentication.basic.user_repository=ldap\n" + strings.ReplaceAll(
			"@server=a:636 ldaps://b\n@ssl.enabled=true\n@principal=cn=mq\n@password=hush\n@base=ou=people\n@uidattr=cn\n"+
				"@grpsearch=true\n@grpbase=ou=groups\n@memattr=member", "@", "imq.user_repository.ldap."),
	}
	source := Source{
		Read:     func(_ context.Context, name string) ([]byte, error) { return []byte(files[name]), nil },
		Property: func(string) (string, bool) { return "", false },
	}
	want := map[string]string{
		"ldap-url": "ldaps://a:636,ldaps://b", "ldap-bind-dn": "cn=mq", "ldap-password-file": "ldap-password",
		"ldap-base": "ou=people", "ldap-user-attribute": "cn", "ldap-user-filter": "(cn={name})",
		"ldap-group-base": "ou=groups", "ldap-group-filter": "(member={dn})", "ldap-roles": "admin=admin-2,shop=shop",
	}
	check := func(r *Result, err error) {
		t.Helper()
		testkit.Must(t, err)
		if !maps.Equal(r.Settings, want) || strings.Contains(fmt.Sprint(r.Notes), "hush") {
			t.Errorf("settings %v, notes %v", r.Settings, r.Notes)
		}
	}
	check(Artemis(t.Context(), source, []string{"broker.xml", "login.config"}))
	want["openmq-login"], want["ldap-roles"] = "basic", "shop=shop"
	check(OpenMQ(t.Context(), source, []string{"config", "access"}))
}
