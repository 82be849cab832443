package migrate

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// notInBridgeName matches the characters that the name of a bridge cannot have.
var notInBridgeName = regexp.MustCompile(`^[^A-Za-z0-9]+|[^A-Za-z0-9._-]+`)

var connectorTLS = regexp.MustCompile(`(?i)[?;&]ssl-?Enabled=true`)

// bridgeHints explains the children of a bridge that readBridge does not take. Read only.
var bridgeHints = []hint{
	newHint(Unneeded, ".*retry-interval.*|.*connect-attempts.*|.*-window-size|use-duplicate-detection|check-period|"+
		"connection-ttl|min-large-message-size|failover-on-server-shutdown|(call|pending-ack)-timeout",
		"a bridge always reconnects, and sets its window and duplicate IDs by itself"),
	newHint(Changed, "ha", "list the other broker's backup among the bridge's hosts"),
	newHint(Unsupported, "concurrency|client-id", "a bridge has one connection, and names it itself"),
	newHint(Manual, "credential-reference", "give the bridge its password as a secret"),
}

// plainName returns text without the characters that the name of a bridge or route cannot have.
func plainName(text string) string {
	return strings.TrimPrefix(notInBridgeName.ReplaceAllString(text, "-"), "-")
}

// readBridges translates the core bridges that read a declared queue.
func readBridges(r *report, config *element, names *artemisNames, file *definitions.File) {
	for _, e := range config.all("bridges", "bridge") {
		name := plainName(r.text(e.take("name")))
		spec, why := readBridge(r, config, names, e)
		put, err := spec.Parse(name)
		switch _, repeated := file.Bridges[name]; {
		case why != "":
		case err != nil:
			why = err.Error()
		case !slices.Contains(file.Queues, spec.From):
			why = "it does not read a declared queue; add it with oncemq bridge add"
		case repeated:
			why = "another bridge has the same name"
		}
		if why != "" {
			r.leaveOut(Unsupported, e, "%s", why)
			continue
		}
		if file.Bridges == nil {
			file.Bridges = map[string]adminapi.BridgeSpec{}
		}
		file.Bridges[name] = adminapi.ShowBridge(&put.Bridge)
		r.note(Changed, e, "it speaks AMQP 1.0, which the other broker's port must accept")
		if to := put.Bridge.To; !to.Topic {
			r.note(Manual, e, "if %q is a topic, and its broker is not OncemQ yet, write it as topic://%[1]s in the file",
				to.Address)
		}
		if put.Bridge.To.TLS {
			r.note(Manual, e, "trust stores are not read: if a private CA signed the other broker's certificate, "+
				"add the CA's certificate to this bridge in the file, as ca")
		}
		if password := e.take("password"); spec.User != "" {
			r.note(Manual, cmp.Or(password, e), "put the password in a file %s in the directory of the nodes' setting "+
				`"bridge-secrets", and add "secret: %[1]s" to this bridge in the file`, name)
		}
		e.explain = func(child *element) (Kind, string) { return findHint(bridgeHints, child) }
	}
}

// readBridge returns a bridge's configuration, or why it has no equivalent.
func readBridge(r *report, config *element, names *artemisNames, e *element) (spec adminapi.BridgeSpec, why string) {
	spec.From, _ = command.CutPrefix(r.text(e.take("queue-name")))
	spec.User = r.text(e.take("user"))
	spec.AwaitTarget = true // as a core bridge does; only the other broker's files say what kind of address that is
	var err error
	if spec.Selector, err = names.selector(r, e); err != nil {
		return spec, "its filter has no equivalent: " + err.Error()
	}
	address := r.text(e.peek("queue-name"))
	if old := names.declared.byName[spec.From]; old != nil {
		address = old[0].name // messages keep the address of their queue
	}
	spec.Selector = withOrigins(atDestination(spec.Selector, address), withoutPrefix)
	own, _ := command.CutPrefix(address)
	routing := strings.ToUpper(cmp.Or(r.text(e.take("routing-type")), "PASS"))
	address = cmp.Or(r.text(e.take("forwarding-address")), address)
	_, prefix := command.CutPrefix(address)
	staysMulticast := routing == "PASS" && names.declared.kind(own) == adminapi.KindTopic && prefix != command.Anycast
	if routing == "MULTICAST" || staysMulticast {
		address = "topic://" + address
	}
	scheme := "amqp://"
	var hosts []string
	for _, ref := range e.all("static-connectors", "connector-ref") {
		u, why := connectorURL(r, config, r.text(ref))
		if u == nil {
			return spec, why
		}
		hosts = append(hosts, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "61616")))
		if connectorTLS.MatchString(u.String()) {
			scheme = "amqps://"
		}
	}
	spec.To = scheme + strings.Join(hosts, ",") + "/" + address
	switch {
	case e.peek("transformer") != nil || e.peek("transformer-class-name") != nil:
		why = "a bridge does not change messages, and Java classes cannot be plugged in"
	case len(hosts) == 0:
		why = "a bridge needs static connectors; add it with oncemq bridge add"
	}
	return spec, why
}

// connectorURL returns the URL of the connector with a name, or else why a bridge cannot use it.
func connectorURL(r *report, config *element, name string) (u *url.URL, why string) {
	for _, list := range config.children {
		at := slices.IndexFunc(list.children, func(e *element) bool { return e.label() == name })
		if list.name != "connectors" || at < 0 {
			continue
		}
		connector := *list.children[at]
		if connector.text == "" {
			connector.text = urlOfParameters(&connector)
		}
		text, err := r.substitute(&connector, nil)
		if err != nil {
			return nil, fmt.Sprintf("in its connector %q, %v", name, err)
		}
		if u, err := url.Parse(text); err == nil && u.Scheme == "tcp" {
			return u, ""
		}
		return nil, fmt.Sprintf("its connector %q does not name a host that it reaches over plain TCP or TLS", name)
	}
	return nil, fmt.Sprintf("its connector %q is missing", name)
}

// urlOfParameters returns the URL of a connector that has a class and parameters, as those of HornetQ do. It returns
// the empty string unless the connector uses TCP.
func urlOfParameters(e *element) string {
	values := map[string]string{"host": "localhost", "port": "61616"}
	if e.space == hornetQSpace {
		values["port"] = "5445"
	}
	for _, param := range e.children {
		if key, value := cmp.Or(param.peek("key"), param.peek("name")), param.peek("value"); key != nil && value != nil {
			values[key.text] = value.text
		}
	}
	isOn := func(key string) bool { return strings.EqualFold(values[key], "true") }
	if class := e.peek("factory-class"); class == nil || !strings.Contains(class.text, "Netty") ||
		e.peek("socket-binding") != nil || isOn("use-servlet") || isOn("http-enabled") || isOn("http-upgrade-enabled") {
		return ""
	}
	if net.ParseIP(values["host"]) != nil {
		return "tcp://" + net.JoinHostPort(values["host"], values["port"]) + parameters(e)
	}
	return "tcp://" + values["host"] + ":" + values["port"] + parameters(e) // the colon of ${a:b} needs no brackets
}
