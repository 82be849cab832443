package config

import (
	"slices"
	"strings"
	"testing"
)

func ignored(t *testing.T, file string, s Sources, dir Directory) string {
	t.Helper()
	vs, err := load(t, file, s)
	if err != nil {
		t.Fatal(err)
	}
	cfg, _ := vs.Parse() // load has checked it
	return strings.Join(vs.Ignored(&cfg, dir), "\n")
}

func TestSettingsWithoutEffectAreReported(t *testing.T) {
	const peers = "peers=1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:3 "
	const tls = "listen-tls=0.0.0.0:5671 tls-cert=c tls-key=k "
	single, plain, secure := Directory{Node: 1}, Directory{Node: 1, Others: true}, Directory{Node: 1, Certificates: true}
	for _, c := range []struct {
		set  string
		dir  Directory
		want string // empty: no warning
	}{
		{"log-level=warn advertise=", single, ""},
		{peers + "peer-listen=127.0.0.1:9", single, "peer-listen has no effect: the node listens on 127.0.0.1:1,"},
		{peers + "peer-listen=127.0.0.1:1 retain-log=1GiB", single, ""},
		{peers + "peer-listen=127.0.0.1:9", secure, ""},
		{"peer-listen=127.0.0.1:9", single, "peer-listen has no effect: this is a single node"},
		{"peer-listen=127.0.0.1:9", plain, ""},
		{"advertise-peer=mq1:5673", plain, "advertise-peer has no effect"},
		{"advertise-peer=mq1:5673 peer-hints=2=mq2:5673 snapshot-rate=1MiB", secure, ""},
		{"peer-hints=2=mq2:5673", single, "single node"},
		{"peer-hints=1=mq1:5673", secure, "node 1 is this node"},
		{peers + "peer-hints=2=mq2:5673", plain, "peers fixes the address of node 2"},
		{"retain-log=1GiB", single, "single node"},
		{"snapshot-rate=1MiB", single, "single node"},
		{"bootstrap=mq1 join-token-file=j", secure, "bootstrap has no effect"},
		{"bootstrap=mq1 join-token-file=j name=mq2", secure, ""},
		{tls + "listen=off advertise=mq1:5672", single, "listen is off"},
		{"advertise-tls=mq1:5671", single, "listen-tls is not set"},
		{tls + "advertise=mq1:5672 advertise-tls=mq1:5671", single, ""},
		{InsecureFlag + "=true", single, "no listener without TLS"},
		{InsecureFlag + "=true listen-core=0.0.0.0:61616", single, ""},
		{"protocols=amqp openmq-login=digest", single, "protocols lacks openmq"},
		{"protocols=amqp stomp-as-activemq=false", single, "protocols lacks stomp"},
		{"openmq-login=basic", single, "without sasl-plain"},
		{"openmq-login=basic sasl-plain=true", single, ""},
		{"tx-timeout=0", single, "does not turn it off"},
		{"tx-idle-timeout=1h", single, "after 15m0s"},
		{"tx-idle-timeout=1h tx-timeout=2h", single, ""},
	} {
		got := ignored(t, "", Sources{Set: strings.Fields(c.set)}, c.dir)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || strings.Contains(got, "\n") {
			t.Errorf("%s, %+v: got %q, want %q", c.set, c.dir, got, c.want)
		}
	}
}

func TestVariableThatOverridesTheFileIsReported(t *testing.T) {
	env := func(name string) (string, bool) { return "warn", name == "ONCEMQ_LOG_LEVEL" }
	for file, want := range map[string]string{
		"log-level: debug": "f.yaml:1: log-level has no effect: $ONCEMQ_LOG_LEVEL overrides it",
		"log-level: warn":  "",
	} {
		if got := ignored(t, file, Sources{Env: env}, Directory{}); got != want {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
}

func TestUnknownVariablesAreReportedWithoutTheirValues(t *testing.T) {
	got := UnknownVariables([]string{
		"ONCEMQ_LOG_LEVL=secret", "oncemq_data=secret", "ONCEMQ_PORT=5672", "ONCEMQ_PASSWORD=secret",
		"PATH=/bin", "ONCEMQ_UNSET=", "ONCEMQ_LOG_LEVEL=warn", "ONCEMQ_BOOTSTRAP=a", "ONCEMQ_CONTEXT=c", "ONCEMQ_LONG=1",
		"ONCEMQ_SERVICE_HOST=10.0.0.1", "ONCEMQ_SERVICE_PORT=5671", "ONCEMQ_NODES_SERVICE_PORT_AMQPS=5671",
		"ONCEMQ_NODES_PORT=tcp://10.0.0.1:5671", "ONCEMQ_PORT_5671_TCP=tcp://10.0.0.1:5671", "ONCEMQ_PORT_5671_TCP_PROTO=tcp",
	})
	want := []string{
		"$ONCEMQ_LOG_LEVL has no effect: there is no such setting; did you mean ONCEMQ_LOG_LEVEL?",
		"$ONCEMQ_PASSWORD has no effect: there is no such setting",
		"$ONCEMQ_PORT has no effect: there is no such setting",
		"$oncemq_data has no effect: there is no such setting; did you mean ONCEMQ_DATA?",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}
