package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
)

// loginFlags are for the commands that connect over AMQP.
var loginFlags = [][2]string{
	{"url", "comma-separated AMQP `ADDRESSES` of the nodes (default: from the context or the node's settings)"},
	{"user", "`NAME` of the user for AMQP"},
	{"password-file", "`FILE` whose first line is that user's password"},
	{"ca", "PEM `FILE` with the CAs that sign the nodes' certificates, for amqps (default: --admin-ca)"},
}

// withLogin adds the loginFlags to a command. It accepts both --url and --urls; urlFlag is the one that its
// help shows.
func withLogin(c *cobra.Command, urlFlag string) *cobra.Command {
	c.PersistentFlags().String(urlFlag, "", loginFlags[0][1])
	showLastResort(c.Flag(urlFlag), "amqp://"+config.DefaultListen)
	for _, f := range loginFlags[1:] {
		c.PersistentFlags().String(f[0], "", f[1])
	}
	c.Flag("password-file").Usage += "; - is standard input"
	c.PersistentFlags().Bool("keep-spaces", false, keepSpacesUsage)
	c.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "url" || name == "urls" {
			name = urlFlag
		}
		return pflag.NormalizedName(name)
	})
	return c
}

// showLastResort makes the help show the address that applies if neither the flag, a context nor the node's settings
// name one. The flag's value stays empty, so that those can.
func showLastResort(f *pflag.Flag, address string) {
	about, _, _ := strings.Cut(f.Usage, " (default:")
	f.Usage, f.DefValue = about+"; a context or the node's settings replace the default", address
}

// broker holds what is needed to connect to a cluster over AMQP.
type broker struct {
	urls  string
	login oncemq.Config
	// sameAsAdmin reports that clientOf reaches the same cluster.
	sameAsAdmin bool
}

// brokerOf returns the cluster that a command's flags, context or settings select, in that order.
func brokerOf(c *cobra.Command, urlFlag string) (b broker, err error) {
	t := target{}
	b.urls = flagOf(c, urlFlag)
	// The selected context's credentials are not meant for a cluster that is named otherwise.
	if b.sameAsAdmin = b.urls == "" || flagOrEnv(c, "context")+flagOf(c, "admin") != ""; b.sameAsAdmin {
		if t, err = targetOf(c); err != nil {
			return b, err
		}
	}
	if flagOf(c, "user") != "" && flagOf(c, "user") != t["user"] {
		delete(t, "password-file") // it belongs to the context's user
	}
	for _, f := range loginFlags[1:] {
		t[f[0]] = cmp.Or(flagOf(c, f[0]), t[f[0]])
	}
	b.login.Logger = slog.New(slog.DiscardHandler) // the commands report their own errors
	b.login.Credentials.User = t["user"]
	if file := t["password-file"]; file != "" {
		if b.login.Credentials.Password, err = passwordIn(c, file); err != nil {
			return b, err
		}
	}
	if b.urls = cmp.Or(b.urls, t["url"]); b.urls == "" {
		if b.urls, err = findListeners(c, t); err != nil {
			return b, err
		}
	}
	b.login.CAFile = flagOf(c, "ca")
	if strings.HasPrefix(b.urls, "amqps:") || strings.HasPrefix(b.urls, "wss:") {
		b.login.CAFile = cmp.Or(t["ca"], t["admin-ca"])
		if t["password-file"] == "" {
			b.login.CertFile, b.login.KeyFile = t["admin-cert"], t["admin-key"]
		}
	}
	if t["user"] == "" && !strings.Contains(b.urls, "@") {
		err = b.useAdminLogin(c, t)
	}
	return b, err
}

// findListeners returns the AMQP addresses of the node in the local settings, or those of the cluster that t's
// admin API belongs to. It never falls back to the default address for another cluster: that could be an
// unrelated broker.
func findListeners(c *cobra.Command, t target) (string, error) {
	own, fault := localSettings(c)
	listen := own.Of("listen")
	_, port, err := net.SplitHostPort(listen.Text)
	listens := err == nil && port != "0" && t["ca"] == "" && (fault == nil || listen.Origin != config.FromDefault)
	if listens && t["admin"] == "" {
		return "amqp://" + viaLoopback(listen.Text), nil
	}
	api, err := clientOf(c)
	var cl adminapi.Cluster
	if err == nil {
		cl, err = adminapi.GetCluster().Do(c.Context(), api)
	}
	switch status := adminapi.StatusOf(err); {
	case err == nil:
	case status != http.StatusForbidden && status != http.StatusUnauthorized:
		return "", err
	case listens && t["admin"] == own.Of("admin").Text:
		return "amqp://" + viaLoopback(listen.Text), nil
	default:
		return "", fmt.Errorf("cannot ask for the cluster's AMQP addresses, so pass --url: %w", err)
	}
	urls := memberURLs(&cl, slices.ContainsFunc(api.Addrs(), onLoopback), api.TLS != nil || t["ca"] != "")
	if urls == "" {
		return "", fmt.Errorf("%w: the cluster advertises no AMQP address that this machine can reach; "+
			"pass --url, or save it in the context", config.ErrUsage)
	}
	return urls, nil
}

// memberURLs returns an address list of the members, beginning with the one that answered. Members on different
// machines may advertise the same loopback address, so those are used only if the cluster is on this machine.
func memberURLs(cl *adminapi.Cluster, local, preferTLS bool) string {
	var plain, secure []string
	for _, answered := range []bool{true, false} {
		for _, m := range cl.Members {
			if (m.Node == cl.Node) != answered {
				continue
			}
			here := local && (answered || onLoopback(m.Peer))
			if m.AMQP != "" && here && onLoopback(m.AMQP) {
				plain = append(plain, m.AMQP)
			}
			if m.AMQPS != "" && (here || !onLoopback(m.AMQPS)) {
				secure = append(secure, m.AMQPS)
			}
		}
	}
	switch {
	case len(secure) > 0 && (preferTLS || len(plain) == 0):
		return "amqps://" + strings.Join(secure, ",")
	case len(plain) > 0:
		return "amqp://" + strings.Join(plain, ",")
	}
	return ""
}

func onLoopback(addr string) bool { return config.Loopback("", addr) == nil }

// reconnectTimeout is how long a command tries to replace a connection that it has lost.
const reconnectTimeout = time.Minute

// connect makes one attempt to log in. Unlike oncemq.Dial, it gives up: after half of noticeDelay if nothing
// listens at any address, and otherwise after adminTimeout.
func (b *broker) connect(c *cobra.Command) (*oncemq.Client, error) {
	ctx, cancel := context.WithTimeout(c.Context(), adminTimeout)
	defer cancel()
	// The address list may contain a password before an @.
	addrs, began := b.urls[strings.LastIndexByte(b.urls, '@')+1:], time.Now()
	var (
		refusal  atomic.Pointer[error]
		failures atomic.Int64
		reached  atomic.Bool
	)
	cfg := b.login
	cfg.Failover.MaxElapsed, cfg.Failover.MaxBackoff = reconnectTimeout, 250*time.Millisecond
	cfg.DialContext = func(dialing context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(dialing, network, addr)
		if err == nil {
			reached.Store(true)
		} else if int(failures.Add(1)) > strings.Count(addrs, ",") && !reached.Load() && time.Since(began) > noticeDelay/2 {
			refusal.Store(&err)
			cancel()
		}
		return conn, err
	}
	end := waiting(c.ErrOrStderr(), func() string { return addrs + " to accept the connection" })
	client, err := oncemq.Dial(ctx, b.urls, &cfg)
	end()
	const hint = "is a node running there? Select another with --url, --context or -c"
	switch {
	case err == nil:
		return client, nil
	case c.Context().Err() != nil:
		return nil, c.Context().Err()
	case refusal.Load() != nil:
		return nil, fmt.Errorf("cannot connect to %s: %w; %s", addrs, *refusal.Load(), hint)
	case errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("no connection after %v: %w; %s", adminTimeout, err, hint)
	case cfg.Credentials.Password == "" && cfg.CertFile == "" && addrs == b.urls && reached.Load():
		return nil, fmt.Errorf("%w; to log in, pass --user and --password-file, or save them in the context", err)
	}
	return nil, err
}

// disconnect closes a connection without waiting long for a node that no longer answers.
func disconnect(client *oncemq.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	_ = client.Close(ctx) // the command's work is done or has been reported
}
