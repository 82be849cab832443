// Package addrlist reads the list of URLs by which the Go client and bridges name a broker.
package addrlist

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// Transport is the way of connecting that a URL's scheme selects.
type Transport struct {
	port   string // the default port
	Secure bool   // with TLS
	Web    bool   // over WebSocket
}

var transports = map[string]Transport{
	"amqp":  {port: "5672"},
	"amqps": {port: "5671", Secure: true},
	"ws":    {port: "80", Web: true},
	"wss":   {port: "443", Secure: true, Web: true},
}

var (
	leadingScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)
	// nextURL finds the comma between two URLs. A valid password cannot contain it, because its slashes are escaped.
	nextURL = regexp.MustCompile(`(?i),\s*((?:amqps?|wss?)://)`)
)

// ErrAmbiguous means that the credentials cannot be told from the hosts.
var ErrAmbiguous = errors.New("the address list is ambiguous: write it as " +
	"scheme://user:password@host1,host2, and percent-encode the user and password as url.UserPassword does")

// List is a parsed address list.
type List struct {
	Transport
	// Addrs has each host:port. Userinfo is the percent-encoded user and password, or empty.
	Addrs    []string
	Userinfo string
}

// Parse reads one or more URLs, each with one or more hosts. Its errors quote only the scheme: if the list is
// malformed, any other part may be a password.
func Parse(urls string) (List, error) {
	var addrs []string
	var how Transport
	if urls = strings.TrimSpace(urls); urls == "" {
		return List{}, errors.New("the address list is empty")
	}
	scheme, login := "", ""
	for _, one := range Split(urls) {
		prefix := leadingScheme.FindString(one)
		own := strings.ToLower(strings.TrimSuffix(prefix, "://"))
		if prefix == "" {
			own = "amqp"
		}
		known := false
		if how, known = transports[own]; !known {
			return List{}, fmt.Errorf("address list: scheme %q: want amqp://, amqps://, ws:// or wss://", own)
		}
		if scheme != "" && own != scheme {
			return List{}, fmt.Errorf("the address list mixes %s:// and %s://", scheme, own)
		}
		scheme = own
		userinfo, hosts, err := cutUserinfo(one[len(prefix):])
		if err != nil {
			return List{}, err
		}
		if userinfo != "" {
			if login != "" && userinfo != login {
				return List{}, errors.New("the address list has different credentials: give them once")
			}
			login = userinfo
		}
		for host := range strings.SplitSeq(hosts, ",") {
			addr, ok := parseHost(strings.TrimSpace(host), how.port)
			if !ok {
				return List{}, fmt.Errorf("address %d of the list is invalid: want host or host:port, "+
					"with a port from 1 to 65535, an IPv6 address in brackets, and no path or query", len(addrs)+1)
			}
			addrs = append(addrs, addr)
		}
	}
	return List{how, addrs, login}, nil
}

// Split returns the URLs of a list.
func Split(urls string) (list []string) {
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
		return "", "", ErrAmbiguous
	}
	return userinfo, hosts, nil
}

// parseHost returns host:port.
func parseHost(host, defaultPort string) (addr string, ok bool) {
	u, err := url.Parse("x://" + host)
	if err != nil || u.Hostname() == "" {
		return "", false
	}
	hasMore := strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != ""
	lacksBrackets := strings.Contains(u.Hostname(), ":") && !strings.HasPrefix(host, "[")
	if hasMore || lacksBrackets {
		return "", false
	}
	port := u.Port()
	if port == "" {
		port = defaultPort
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return net.JoinHostPort(u.Hostname(), port), err == nil && n > 0
}
