package adminapi

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/transport/addrlist"
)

// BridgeSpec is the configuration of a bridge, without its password.
type BridgeSpec struct {
	// From and To are each the name of a queue or topic of this cluster, or amqp[s]://HOST[:PORT][,HOST...]/ADDRESS. A
	// topic of another broker is written topic://NAME. To may also be a durable subscription of this cluster, TOPIC::NAME.
	From string `json:"from"`
	To   string `json:"to"`
	// Selector is a JMS selector. Other messages stay at the source.
	Selector string `json:"selector,omitempty"`
	// User logs in to the other broker. CA holds the PEM certificates that sign that broker's; without it, the
	// system's are used.
	User string `json:"user,omitempty"`
	CA   string `json:"ca,omitempty"`
	// Secret names the file with User's password, in the directory of each node's setting bridge-secrets.
	Secret string `json:"secret,omitempty"`
	// AllowCleartext permits sending the password to another machine without TLS.
	AllowCleartext bool `json:"allow_cleartext,omitempty"`
	// UntilEmpty ends the bridge once its source has had no message for 5 s.
	UntilEmpty bool `json:"until_empty,omitempty"`
	// RequireBody leaves messages without a body in ActiveMQ Classic. Otherwise a BlobMessage crosses without its URL.
	RequireBody bool `json:"require_body,omitempty"`
	// SkipRoutes stores messages in the target itself, whatever its routes. The target must be in this cluster.
	SkipRoutes bool `json:"skip_routes,omitempty"`
	// TextAsBytes sends text to another broker as UTF-8 bytes, which RabbitMQ's AMQP 0-9-1 consumers need.
	TextAsBytes bool `json:"text_as_bytes,omitempty"`
	// SourceKeepsRejected says that a source which cannot be asked makes a dead letter of a rejected message. The bridge
	// then rejects one that cannot cross, instead of leaving it there.
	SourceKeepsRejected bool `json:"source_keeps_rejected,omitempty"`
	// AwaitTarget waits until another OncemQ cluster has the target, as a queue or a topic, instead of creating it.
	AwaitTarget bool `json:"await_target,omitempty"`
}

// The limits of a bridge's configuration.
const (
	maxBridgeHosts = 16
	maxBridgeCA    = 64 << 10
)

var (
	anyScheme = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+]*)://`)
	oneSlash  = regexp.MustCompile(`^(?i)amqps?:/[^/]`)
	brokerURL = regexp.MustCompile(`(?i)amqps?://`)

	errBridgeURL = fmt.Errorf("want amqp[s]://HOST[:PORT]/ADDRESS, with up to %d hosts separated by commas, "+
		"and no options", maxBridgeHosts)

	// Only these characters are escaped, because RabbitMQ's addresses have escapes of their own.
	escapeAddress = strings.NewReplacer(",", "%2C", ";", "%3B", "?", "%3F", "://", "%3A//", "%2C", "%252C", "%3B", "%253B",
		"%3F", "%253F")
	unescapeAddress = strings.NewReplacer("%2C", ",", "%3B", ";", "%3F", "?", "%3A//", "://", "%252C", "%2C",
		"%253B", "%3B", "%253F", "%3F")
)

// Parse checks everything that needs no cluster, and returns the command that stores the bridge.
func (s BridgeSpec) Parse(name string) (*command.BridgePut, error) {
	put := &command.BridgePut{Bridge: command.Bridge{
		Name: name, Selector: s.Selector, User: s.User, CA: s.CA, AllowCleartext: s.AllowCleartext, UntilEmpty: s.UntilEmpty,
		SecretName: s.Secret, RequireBody: s.RequireBody, SkipRoutes: s.SkipRoutes, TextAsBytes: s.TextAsBytes,
		SourceKeepsRejected: s.SourceKeepsRejected, AwaitTarget: s.AwaitTarget,
	}}
	b := &put.Bridge
	if err := cmp.Or(parseEnd("from", s.From, &b.From), parseEnd("to", s.To, &b.To)); err != nil {
		return nil, err
	}
	if err := parseTarget(b); err != nil {
		return nil, err
	}
	switch local := b.From.Local() && b.To.Local(); {
	case !apivalue.IsName(name):
		return nil, errors.New("a bridge's name has 1 to 100 letters, digits, dots, hyphens and underscores")
	case !b.From.Local() && !b.To.Local():
		return nil, errors.New("from or to must be in this cluster: use two bridges, with a queue between them")
	case local && b.From.Address == b.To.Address:
		return nil, errors.New("from and to are the same address")
	case local && (s.User != "" || s.AllowCleartext):
		return nil, errors.New("both ends are in this cluster, so the bridge needs no login")
	case len(s.User) > command.MaxName || strings.ContainsRune(s.User, 0):
		return nil, fmt.Errorf("user: want up to %d bytes of text", command.MaxName)
	case s.Secret != "" && !apivalue.IsName(s.Secret):
		return nil, errors.New("secret: want the name of a file in the nodes' bridge-secrets, without a directory: " +
			"1 to 100 letters, digits, dots, hyphens and underscores")
	case s.Secret != "" && s.User == "":
		return nil, errors.New("a secret needs a user")
	case s.CA != "" && !b.From.TLS && !b.To.TLS:
		return nil, errors.New("a CA is for TLS: use amqps://")
	case strings.Contains(s.CA, "PRIVATE KEY"):
		return nil, errors.New("the CA contains a private key: give only certificates")
	case s.CA != "" && (len(s.CA) > maxBridgeCA || !x509.NewCertPool().AppendCertsFromPEM([]byte(s.CA))):
		return nil, errors.New("the CA must be up to 64 KiB of certificates in PEM format")
	}
	filter, err := apivalue.EncodeSelector(s.Selector)
	if err != nil {
		return nil, err
	}
	put.Filter = filter
	return put, nil
}

// parseTarget splits the subscription off b's target, and checks the options that depend on where that is.
func parseTarget(b *command.Bridge) error {
	topic, subscription, qualified := strings.Cut(b.To.Address, "::")
	switch local := b.To.Local(); {
	case b.SkipRoutes && !local:
		return errors.New("only this cluster's routes can be skipped: add the bridge in the cluster of its target")
	case b.TextAsBytes && local:
		return errors.New("text can be sent as bytes only to another broker")
	case b.AwaitTarget && local:
		return errors.New("a bridge can await only a target in another cluster: create this one first")
	case !local || !qualified:
	case topic == "" || subscription == "" || command.IsWildcard(topic):
		return errors.New("to: write a subscription as TOPIC::NAME, with a topic that is not a pattern")
	default:
		b.To.Address, b.Subscription = topic, subscription
	}
	return nil
}

// Keeping returns s with the CA and the secret of was, if s has none and they still apply. Dropping the CA would make
// the bridge trust every public one.
func (s BridgeSpec) Keeping(was BridgeSpec) BridgeSpec {
	if strings.HasPrefix(s.From, "amqps://") || strings.HasPrefix(s.To, "amqps://") {
		s.CA = cmp.Or(s.CA, was.CA)
	}
	if s.User == was.User {
		s.Secret = cmp.Or(s.Secret, was.Secret)
	}
	return s
}

// parseEnd reads from or to. Its errors quote no part of a URL, which may contain a password.
func parseEnd(field, text string, e *command.BridgeEnd) error {
	if oneSlash.MatchString(text) {
		return fmt.Errorf("%s: a URL must begin with amqp:// or amqps://, with two slashes", field)
	}
	if m := anyScheme.FindStringSubmatch(text); m != nil && m[1] != "queue" && m[1] != "topic" {
		var err error
		if text, err = parseRemote(text, e); err != nil {
			return fmt.Errorf("%s: %w", field, err)
		}
	} else if brokerURL.MatchString(text) {
		return fmt.Errorf("%s: %w", field, errBridgeURL)
	}
	// Another broker may really have a queue named jms.queue.NAME.
	name, routing := command.CutPrefix(text)
	if !e.Local() && !anyScheme.MatchString(text) {
		name, routing = text, command.AnyRouting
	}
	e.Address, e.Topic = name, routing == command.Multicast
	if err := CheckName(name); err != nil {
		return fmt.Errorf("%s: %w", field, err)
	}
	if e.Local() && command.IsWildcard(name) {
		return fmt.Errorf("%s: want one queue or topic, not a pattern", field)
	}
	return nil
}

// parseRemote reads a client's address list in which at least one URL ends in an address. It sets the hosts of e, and
// returns that address.
func parseRemote(text string, e *command.BridgeEnd) (address string, err error) {
	urls := addrlist.Split(strings.TrimSpace(text))
	for i, one := range urls {
		scheme, rest, _ := strings.Cut(one, "://")
		hosts, path, _ := strings.Cut(rest, "/")
		switch {
		case !strings.EqualFold(scheme, "amqp") && !strings.EqualFold(scheme, "amqps"):
			return "", errors.New("a URL must begin with amqp:// or amqps://")
		case strings.HasSuffix(hosts, ":"): // the scheme of a further URL
			return "", errBridgeURL
		case strings.Contains(hosts, "@"):
			return "", errors.New("the URL must not contain credentials: give the user and the password separately")
		case strings.ContainsAny(path, ",;?") || brokerURL.MatchString(path):
			return "", fmt.Errorf("%w; write a comma, semicolon or question mark in ADDRESS as %%2C, %%3B or %%3F",
				errBridgeURL)
		case path != "" && address != "" && path != address:
			return "", errors.New("the URLs name different addresses, but a bridge has one at each end")
		}
		urls[i] = scheme + "://" + hosts
		address = cmp.Or(address, path)
	}
	list, err := addrlist.Parse(strings.Join(urls, ","))
	if err != nil {
		return "", fmt.Errorf("%w: %w", errBridgeURL, err)
	}
	if address == "" || len(list.Addrs) > maxBridgeHosts {
		return "", errBridgeURL
	}
	e.Hosts, e.TLS = list.Addrs, list.Secure
	return unescapeAddress.Replace(address), nil
}

// ShowBridge returns a bridge's configuration in its normal form.
func ShowBridge(b *command.Bridge) BridgeSpec {
	to := showEnd(&b.To)
	if b.Subscription != "" {
		to += "::" + b.Subscription
	}
	return BridgeSpec{
		From: showEnd(&b.From), To: to, Selector: b.Selector, User: b.User, CA: b.CA, Secret: b.SecretName,
		AllowCleartext: b.AllowCleartext, UntilEmpty: b.UntilEmpty, RequireBody: b.RequireBody,
		SkipRoutes: b.SkipRoutes, TextAsBytes: b.TextAsBytes,
		SourceKeepsRejected: b.SourceKeepsRejected, AwaitTarget: b.AwaitTarget,
	}
}

func showEnd(e *command.BridgeEnd) string {
	if e.Local() {
		return e.Address
	}
	scheme, prefix := "amqp://", ""
	if e.TLS {
		scheme = "amqps://"
	}
	if e.Topic {
		prefix = "topic://"
	}
	return scheme + strings.Join(e.Hosts, ",") + "/" + prefix + escapeAddress.Replace(e.Address)
}
