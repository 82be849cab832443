package oncemq

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestURLsFromNetURLAreReadBack(t *testing.T) {
	parts := []string{"a", "4711", ",", ", ", "@", ":", "/", "?", "#", "%", "%41", "amqp://", "[", "ü", "$&+;=", "\n"}
	for _, x := range parts {
		for _, y := range parts {
			for _, z := range parts {
				who := Credentials{User: "u" + z, Password: x + y + z}
				one := (&url.URL{Scheme: "amqps", User: url.UserPassword(who.User, who.Password), Host: "[::1]:7"}).String()
				for _, list := range []string{one + ",b", one + ", " + strings.Replace(one, "[::1]:7", "b/", 1)} {
					var cfg Config
					addrs, _, err := parseURLs(list, &cfg)
					if err != nil || cfg.Credentials != who || !slices.Equal(addrs, []string{"[::1]:7", "b:5671"}) {
						t.Fatalf("%s: %v, password %q, %v", list, addrs, cfg.Credentials.Password, err)
					}
				}
			}
		}
	}
}

func TestAmbiguousURLIsRefusedWithoutItsPassword(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	dial := func(_ context.Context, _, addr string) (net.Conn, error) {
		t.Errorf("dialled %s", addr)
		cancel()
		return nil, errors.ErrUnsupported
	}
	for _, list := range []string{
		"amqp://u:4711#horse@a", "amqp://u:4711/horse@a", "amqp://u:4711?horse@a", "amqp://u:4711@horse,x@a",
		"amqp://u:4711,x:horse@a", "amqp://u:horse%zz@a", "amqp://u:horse", "amqp://u:4711horse,a", "u:horse://4711@a",
		"amqp://a?password=horse", "amqp://u:horse@a,amqp://u:4711@b", "amqp://u:horse@a,v:4711@b", "amqp://u:horse@",
		"amqp://u:horse@a:65536", "amqp://u:horse@a#x", "amqp://u:horse@::1", "amqp:/u:horse@a", "http://u:horse@a",
		"amqp://u:horse@a,,b", "amqp://:horse@a", "amqp://u:horse%0A@a", "amqp://u:ho rse@a",
	} {
		_, err := Dial(ctx, list, &Config{DialContext: dial})
		if err == nil || strings.Contains(err.Error(), "rse") || strings.Contains(err.Error(), "4711") {
			t.Errorf("%s: %v", list, err)
		}
	}
	for list, password := range map[string]string{"u:p@a,u:p@b": "p", "AMQP://u:p@ss@a,b": "p@ss", "u@a,b": "own"} {
		cfg := Config{Credentials: Credentials{Password: "own"}}
		if addrs, _, err := parseURLs(list, &cfg); len(addrs) != 2 || cfg.Credentials.Password != password {
			t.Errorf("%s: %v, password %q, %v", list, addrs, cfg.Credentials.Password, err)
		}
	}
}
