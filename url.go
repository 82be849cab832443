package oncemq

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// transport is the way of connecting that a URL's scheme selects.
type transport struct {
	port   string // the default port
	secure bool   // with TLS
	web    bool   // over WebSocket
}

var transports = map[string]transport{
	"amqp":  {port: "5672"},
	"amqps": {port: "5671", secure: true},
	"ws":    {port: "80", web: true},
	"wss":   {port: "443", secure: true, web: true},
}

var (
	leadingScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)
	// nextURL finds the comma between two URLs. A valid password cannot contain it, because its slashes are escaped.
	nextURL = regexp.MustCompile(`(?i),\s*((?:amqps?|wss?)://)`)
)

// Errors about an address list quote only its scheme: if it is malformed, any other part may be a password.
var errAmbiguousURL = errors.New("oncemq: the address list is ambiguous: write it as " +
	"scheme://user:password@host1,host2, and percent-encode the user and password as url.UserPassword does")

// parseURLs reads the address list: one or more URLs, each with one or more hosts. Credentials in it are stored in cfg,
// unless cfg names a user.
func parseURLs(urls string, cfg *Config) (addrs []string, how transport, err error) {
	if urls = strings.TrimSpace(urls); urls == "" {
		return nil, how, errors.New("oncemq: the address list is empty")
	}
	scheme, login := "", ""
	for _, one := range splitURLs(urls) {
		prefix := leadingScheme.FindString(one)
		own := strings.ToLower(strings.TrimSuffix(prefix, "://"))
		if prefix == "" {
			own = "amqp"
		}
		known := false
		if how, known = transports[own]; !known {
			return nil, how, fmt.Errorf("oncemq: address list: scheme %q: want amqp://, amqps://, ws:// or wss://", own)
		}
		if scheme != "" && own != scheme {
			return nil, how, fmt.Errorf("oncemq: the address list mixes %s:// and %s://", scheme, own)
		}
		scheme = own
		userinfo, hosts, err := cutUserinfo(one[len(prefix):])
		if err != nil {
			return nil, how, err
		}
		if userinfo != "" {
			if login != "" && userinfo != login {
				return nil, how, errors.New("oncemq: the address list has different credentials: give them once")
			}
			login = userinfo
		}
		for host := range strings.SplitSeq(hosts, ",") {
			addr, ok := parseHost(strings.TrimSpace(host), how.port)
			if !ok {
				return nil, how, fmt.Errorf("oncemq: address %d of the list is invalid: want host or host:port, "+
					"with a port from 1 to 65535, an IPv6 address in brackets, and no path or query", len(addrs)+1)
			}
			addrs = append(addrs, addr)
		}
	}
	return addrs, how, cfg.Credentials.fill(login)
}

func splitURLs(urls string) (list []string) {
	start := 0
	for _, m := range nextURL.FindAllStringSubmatchIndex(urls, -1) {
		list = append(list, urls[start:m[0]])
		start = m[2]
	}
	return append(list, urls[start:])
}

// cutUserinfo splits the part after the scheme into the credentials and the hosts. A comma before the "@"
// belongs to the credentials, because net/url does not escape it.
func cutUserinfo(s string) (userinfo, hosts string, err error) {
	userinfo, hosts, found := strings.Cut(s, "@")
	if !found {
		return "", s, nil
	}
	hosts = strings.NewReplacer(","+userinfo+"@", ",", ", "+userinfo+"@", ",").Replace(hosts) // repeated for each host
	if at := strings.LastIndexByte(hosts, '@'); at >= 0 {
		userinfo, hosts = userinfo+"@"+hosts[:at], hosts[at+1:]
	}
	// With a comma, a second "@" or ":" could also be read as part of a further host.
	doubtful := strings.Contains(userinfo, ",") && (strings.Contains(userinfo, "@") || strings.Count(userinfo, ":") > 1)
	if doubtful || strings.ContainsAny(userinfo, "/?#") {
		return "", "", errAmbiguousURL
	}
	return userinfo, hosts, nil
}

// parseHost returns host:port.
func parseHost(host, defaultPort string) (addr string, ok bool) {
	u, err := url.Parse("x://" + host)
	if err != nil || u.Hostname() == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" ||
		strings.Contains(u.Hostname(), ":") && !strings.HasPrefix(host, "[") {
		return "", false
	}
	port := u.Port()
	if port == "" {
		port = defaultPort
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return net.JoinHostPort(u.Hostname(), port), err == nil && n > 0
}

// fill takes the user and password from a URL's percent-encoded userinfo, unless c already names a user.
func (c *Credentials) fill(userinfo string) error {
	if userinfo == "" || c.User != "" {
		return nil
	}
	u, err := url.Parse("x://" + userinfo + "@host")
	if err != nil {
		return errAmbiguousURL
	}
	c.User = u.User.Username()
	if password, ok := u.User.Password(); ok {
		c.Password = password
	}
	return nil
}
