package migrate

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

var (
	// urlOption gives the name and the value of an option in a URL.
	urlOption = regexp.MustCompile(`[?;&]\s*([\w.-]+)=([^;&]*)`)
	// urlHost gives the host and the port of a URL, without any user.
	urlHost = regexp.MustCompile(`^[\w+]+://(?:[^?;]*@)?((?:[\w.-]*|\[[\w.:]*\])(?::\d*)?)(?:[/?;\s]|$)`)
	// allInterfaces matches a host and port on which a broker accepts clients for each of its addresses.
	allInterfaces = regexp.MustCompile(`^(0\.0\.0\.0|\[::0?\])`)
)

// listenerHints explains the options of acceptors and transport connectors. Read only.
var listenerHints = []hint{
	optionHint(Manual, "needClientAuth", `set "tls-client-ca" and "tls-require-client-cert" in the node's settings, or `+
		"clients without a certificate can connect"),
	optionHint(Manual, "wantClientAuth|trustStore.*", `set "tls-client-ca" in the node's settings`),
	optionHint(Manual, "keyStore.*|sslContext", `set "tls-cert" and "tls-key" in the node's settings`),
	optionHint(Manual, "crlPath", `set "tls-crl" in the node's settings`),
	optionHint(Manual, "enabledProtocols", `set "tls-min-version" in the node's settings`),
	optionHint(Manual, "socketBinding", "give the listener the port of that binding"),
	optionHint(Manual, "saslMechanisms", `see "sasl-plain" and "sasl-scram" in the node's settings`),
	optionHint(Manual, "maximumConnections|connectionsAllowed|maximum(Consum|Produc)ersAllowedPerConnection",
		"limit each user instead: see oncemq limit set"),
	optionHint(Manual, "maxFrameSize|.*MaxFramePayloadLength",
		`"max-message-size" in the node's settings limits messages`),
	optionHint(Manual, "connectionTtl.*|amqpIdleTimeout|maxInactivityDuration.*|.*HeartBeat.*|hbGracePeriodMultiplier",
		`see "idle-timeout" in the node's settings`),
	optionHint(Changed, "amqpDuplicateDetection|openwireUseDuplicateDetectionOnFailover",
		"duplicate IDs are always checked"),
	optionHint(Unsupported, "(any|multi)castPrefix", "only the prefixes "+strings.Join(prefixes, " ")+" are removed from "+
		"names, so a client that uses another reaches another address"),
	optionHint(Unsupported, "virtualTopicConsumerWildcards", "only queues named Consumer.NAME.VirtualTopic.TOPIC get "+
		"a topic's messages without a route"),
	optionHint(Unsupported, "supportAdvisory", managedElsewhere),
	optionHint(Unsupported, "discoveryUri|(update|rebalance)Cluster.*",
		"clients learn the nodes from the first one that they reach"),
	optionHint(Unsupported, "securityDomain", "all listeners have the same users"),
	optionHint(Unsupported, "enabledCipherSuites|verifyHost(Name)?|sniHost|allowLinkStealing|transformer|router|"+
		"amqpTreatRejectAs.*|amqpUseModified.*|stompEnableMessageId|httpEnabled|useInvm", "no listener has such an option"),
	optionHint(Unneeded, "tcp.*|.*BufferSize|use(Epoll|KQueue|Nio)|amqp(Low)?Credits|.*MinLargeMessageSize|batchDelay|"+
		"directDeliver|.*Threads|backlog|suppressInternalManagementObjects|ssl(Provider|AutoReload)|trace|closeAsync|"+
		"keepAlive|so(Write)?Timeout|soLinger|(tightEncoding|cache)Enabled|enableStatusMonitor|daemon",
		"it tunes the old broker's network code"),
}

var capital = regexp.MustCompile(`[A-Z]`)

// optionHint also matches the names with hyphens that HornetQ uses, and those with Classic's prefixes.
func optionHint(kind Kind, names, text string) hint {
	return newHint(kind, `(?i)(?:transport\.|wireFormat\.)?(?:`+capital.ReplaceAllString(names, "-?$0")+")", text)
}

func explainListenerOption(e *element) (Kind, string) {
	kind, text := findHint(listenerHints, e)
	harmless := "false"
	if kind == Changed {
		harmless = "true"
	}
	if (hasHint(listenerHints, e) && strings.EqualFold(e.text, harmless)) || isKnownPrefix(e) {
		return Unneeded, asksForNothing
	}
	return kind, text
}

// isKnownPrefix reports whether an option lists only prefixes that mean the same kind of address in OncemQ.
func isKnownPrefix(e *element) bool {
	kind := map[string]string{"anycastPrefix": "queue", "multicastPrefix": "topic"}[e.name]
	return kind != "" && !slices.ContainsFunc(nameList(e.text), func(prefix string) bool {
		return !slices.Contains(prefixes, prefix) || !strings.Contains(prefix, kind)
	})
}

// readListener makes each option of a listener a child of e, be it in the URL or a <param>. It returns the URL's
// scheme, and the host and port if they are known.
func readListener(r *report, e, url *element) (scheme, place string) {
	e.explain = explainListenerOption
	r.accept(e.peek("name"))
	for _, param := range e.children {
		if key := cmp.Or(param.peek("key"), param.peek("name")); param.name == "param" && key != nil {
			value := param.peek("value")
			param.name, param.text = key.text, cmp.Or(value, &element{}).text
			param.children = slices.DeleteFunc(param.children, func(c *element) bool { return c == key || c == value })
		}
	}
	text := r.optional(url)
	for _, m := range urlOption.FindAllStringSubmatch(text, -1) {
		e.addNew(e, m[1], strings.TrimSpace(m[2]))
	}
	if m := urlHost.FindStringSubmatch(text); m != nil {
		place = m[1]
	} else {
		place = r.optional(e.take("host")) + ":" + r.optional(e.take("port"))
	}
	scheme, _, _ = strings.Cut(text, ":")
	return scheme, strings.TrimSuffix(place, ":")
}

// reportAcceptors names the listener that replaces each acceptor of Artemis or HornetQ.
func reportAcceptors(r *report, config *element) {
	for _, e := range config.all("acceptors", "acceptor") {
		scheme, place := readListener(r, e, e)
		var served, missing []string
		for _, protocol := range nameList(strings.ToUpper(r.optional(cmp.Or(e.take("protocols"), e.take("protocol"))))) {
			if slices.Contains([]string{"CORE", "HORNETQ", "AMQP", "STOMP", "OPENWIRE"}, protocol) {
				served = append(served, protocol)
			} else {
				missing = append(missing, protocol)
			}
		}
		if len(missing) > 0 {
			r.note(Unsupported, e, "OncemQ does not speak %s", strings.Join(missing, ", "))
		}
		switch class := r.optional(e.take("factory-class")); {
		case scheme == "vm" || strings.Contains(class, "InVM"):
			r.leaveOut(Unsupported, e, "OncemQ does not run inside a JVM")
		case scheme == "http":
			r.leaveOut(Unsupported, e, "there is no HTTP upgrade; give its clients a plain TCP connector")
		case class != "" && !strings.Contains(class, "Netty"):
			r.leaveOut(Unsupported, e, "Java classes cannot be plugged in")
		case len(served) == 0 && len(missing) > 0:
			e.leftOut = true
		default:
			tls := strings.EqualFold(r.optional(cmp.Or(e.take("sslEnabled"), e.take("ssl-enabled"))), "true")
			advice := listenerAdvice(tls || e.peek("ssl-context") != nil, !slices.Equal(served, []string{"AMQP"}))
			reportListener(r, e, strings.Join(served, ", "), place, advice)
		}
	}
}

// reportConnectors names the listener that replaces each connector of Classic.
func reportConnectors(r *report, broker *element) {
	for _, e := range broker.all("transportConnectors", "transportConnector") {
		scheme, place := readListener(r, e, e.take("uri"))
		protocol, _, _ := strings.Cut(scheme, "+")
		switch protocol {
		case "tcp", "nio", "ssl", "auto", "amqp", "stomp", "":
			reportListener(r, e, scheme, place, listenerAdvice(strings.HasSuffix(scheme, "ssl"), false))
		case "ws", "wss":
			reportListener(r, e, scheme, place, `set "listen-`+protocol+`" in the node's settings; it serves no MQTT`)
		default:
			r.leaveOut(Unsupported, e, "of Classic's protocols, OncemQ speaks OpenWire over TCP, AMQP and STOMP")
		}
	}
}

func reportListener(r *report, e *element, protocols, place, advice string) {
	if allInterfaces.MatchString(place) {
		advice += `; set "advertise" to the address at which clients reach the node`
	}
	if place != "" {
		place = " on " + place
	}
	r.note(Manual, e, "for %s%s, %s", cmp.Or(protocols, "its clients"), place, advice)
}

// remoteAdvice ends the advice for a listener that has no TLS.
const remoteAdvice = `; clients on other machines need "listen-tls", or else "insecure-plaintext" and, to send a ` +
	`password in clear, their networks in "cleartext-networks"`

// listenerAdvice names the settings without which an acceptor's clients cannot connect and log in.
func listenerAdvice(tls, coreClients bool) string {
	const login = `; Artemis and HornetQ clients need "sasl-plain" to log in with a password`
	const secure = `set "listen-tls", "tls-cert" and "tls-key" in the node's settings`
	switch {
	case tls && coreClients:
		return secure + login
	case tls:
		return secure
	case coreClients:
		return `set "listen" or "listen-core" in the node's settings` + remoteAdvice + login
	default:
		return `set "listen" in the node's settings` + remoteAdvice
	}
}
