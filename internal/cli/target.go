package cli

import (
	"cmp"
	"context"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// A target describes how to reach a cluster. Its keys are the names in targetFlags and loginFlags. A context is
// a target with a name.
type target map[string]string

var targetFlags = [][2]string{
	{"admin", "comma-separated `ADDRESSES` of the nodes' admin APIs: host:port on loopback, or https://host:port " +
		"(default: from the context or the node's settings)"},
	{"admin-token-file", "`FILE` with an API token (default: " + adminapi.TokenFile + " in the node's data directory)"},
	{"admin-ca", "PEM `FILE` with the CAs that sign the node's certificate (default: the system's)"},
	{"admin-cert", "PEM `FILE` with a client certificate that names a user, instead of an API token"},
	{"admin-key", "PEM `FILE` with the private key for --admin-cert"},
	{"admin-user", "`NAME` of a local user or a directory account, instead of an API token"},
	{"admin-user-password-file", "`FILE` whose first line is the password of --admin-user"},
}

// adminTimeout is how long a node's admin API may be silent.
const adminTimeout = 15 * time.Second

// forUpgrades matches the commands that an upgrade needs, which therefore accept a node of any release.
var forUpgrades = regexp.MustCompile(`^oncemq (cluster|backup|check cluster)\b`)

// reach says which of a target's nodes may answer a command.
type reach int

const (
	// thisNode is for a command that acts on the node that it contacts. It never fails over: draining another node, or
	// reporting its health, would be worse than an error.
	thisNode reach = iota
	// anyNode lets a command fail over to the target's other nodes.
	anyNode
)

// withTarget adds the flags of a target to a command.
func withTarget(c *cobra.Command, nodes reach) *cobra.Command {
	addTargetFlags(c.Flags())
	c.Flags().Bool("keep-spaces", false, keepSpacesUsage)
	if nodes == anyNode {
		failsOver.mark(c)
	}
	return c
}

// addTargetFlags hides the less common flags; "context add" shows all.
func addTargetFlags(flags *pflag.FlagSet) {
	for i, f := range targetFlags {
		flags.String(f[0], "", f[1])
		flags.Lookup(f[0]).Hidden = i > 1
	}
	flags.String("context", "", "`NAME` of the context to use (default: the selected one)")
}

// flagOrEnv returns a flag's value, or else that of its environment variable.
func flagOrEnv(c *cobra.Command, flag string) string {
	return cmp.Or(flagOf(c, flag), input.Clean(os.Getenv(config.EnvName(flag))))
}

// targetOf returns the flags and environment variables, merged with the context that applies.
func targetOf(c *cobra.Command) (target, error) {
	t, err := contextOf(c)
	if err != nil {
		return nil, err
	}
	for _, f := range targetFlags {
		t[f[0]] = cmp.Or(flagOf(c, f[0]), t[f[0]], flagOrEnv(c, f[0]))
	}
	return t, nil
}

// contextOf returns the context that applies to a command, or an empty one. The selected context does not apply if the
// command names another node, because its credentials are not meant for that.
func contextOf(c *cobra.Command) (target, error) {
	name, node := flagOrEnv(c, "context"), flagOrEnv(c, "admin")
	if name == "" && flagOrEnv(c, "config") != "" {
		return target{}, nil
	}
	all, err := readContexts(c)
	if name == "" && node != "" {
		// --admin may pick one of several nodes of the selected context.
		t := all.resolved(all.Contexts[all.Selected])
		listed, _ := adminAddresses(t["admin"]) // none if it is invalid
		picked, _ := adminAddresses(node)
		if len(listed) < 2 || len(picked) != 1 || !slices.Contains(listed, picked[0]) {
			return target{}, nil
		}
		t["admin"] = node
		return t, nil
	}
	if name = cmp.Or(name, all.Selected); err != nil || name == "" {
		return target{}, err
	}
	t, err := all.named(name)
	known := all.resolved(t)
	for _, key := range slices.Sorted(maps.Keys(t)) {
		if _, ok := known[key]; !ok { // not an error: a later release may have written it
			notice(c.ErrOrStderr(), "%s: ignoring the unknown key %q of context %s%s", all.file, key, name,
				input.DidYouMean(key, slices.Sorted(maps.Keys(known))))
		}
	}
	return known, err
}

// adminAddress is one item of --admin.
type adminAddress struct {
	hostPort string
	secure   bool
}

// adminAddresses parses the value of --admin. An item without a scheme has that of the item before it.
func adminAddresses(list string) (addrs []adminAddress, err error) {
	const allowed = "loopback addresses such as " + config.DefaultAdmin + ", or https://HOST:PORT"
	var a adminAddress
	for item := range strings.SplitSeq(list, ",") {
		a.hostPort = strings.TrimSuffix(strings.TrimSpace(item), "/")
		if scheme, rest, ok := strings.Cut(a.hostPort, "://"); ok {
			if scheme != "http" && scheme != "https" {
				return nil, config.Fault("admin", item, "the admin API speaks HTTP, not "+scheme, allowed)
			}
			a = adminAddress{rest, scheme == "https"}
		}
		_, port, _ := net.SplitHostPort(a.hostPort)
		_, badPort := strconv.ParseUint(port, 10, 16)
		usesDefaultPort := a.secure && port == ""
		switch {
		case a.hostPort == "" || (badPort != nil && !usesDefaultPort):
			return nil, config.Fault("admin", list, strconv.Quote(a.hostPort)+" is not HOST:PORT", allowed)
		case !a.secure && config.Loopback("admin", a.hostPort) != nil:
			return nil, config.Fault("admin", a.hostPort, "the API token would cross the network unencrypted", allowed)
		}
		addrs = append(addrs, a)
	}
	return addrs, nil
}

// localSettings returns the settings of the node on this machine. They are usable even with an error.
func localSettings(c *cobra.Command) (config.Values, error) {
	return config.Sources{File: configFile(c), Env: os.LookupEnv}.LoadContext(commandContext(c))
}

// viaLoopback returns the address at which this machine reaches its own listener, which may be on all interfaces.
func viaLoopback(listen string) string {
	if host, port, err := net.SplitHostPort(listen); err == nil && net.ParseIP(host).IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return listen
}

// clientKey is the key of a command's adminapi.Client in its context.
type clientKey struct{}

// clientOf returns the admin API client for a command. Later calls return the same client, which stays with the
// node that it has picked.
func clientOf(c *cobra.Command) (adminapi.Client, error) {
	if api, ok := commandContext(c).Value(clientKey{}).(adminapi.Client); ok {
		return api, nil
	}
	nodes, err := endpointsOf(c)
	if err != nil {
		return adminapi.Client{}, err
	}
	api := adminapi.Client{Addr: nodes[0].Addr, TLS: nodes[0].TLS, Token: nodes[0].Token, Timeout: adminTimeout}
	api.User = nodes[0].User
	if !forUpgrades.MatchString(c.CommandPath()) {
		api.Recent = new(sync.Map)
	}
	api.Waiting = func(who string) func() {
		return waiting(c.ErrOrStderr(), func() string { return who + " to answer" })
	}
	if len(nodes) > 1 && failsOver.of(c) {
		api.Failover = &adminapi.Failover{Nodes: nodes, Moved: func(to string, why error) {
			notice(c.ErrOrStderr(), "using %s: %v", to, why)
		}}
	}
	if api.Token != "" || api.Failover != nil { // "check --wait" looks again for the token of a node that is starting
		c.SetContext(context.WithValue(commandContext(c), clientKey{}, api))
	}
	return api, nil
}

// endpointsOf returns at least one node.
func endpointsOf(c *cobra.Command) (nodes []adminapi.Endpoint, err error) {
	t, err := targetOf(c)
	if err != nil {
		return nil, err
	}
	// An error elsewhere in the node's settings must not lock its operator out. But if the error hides the
	// admin address, the default address might belong to another node.
	own, fault := localSettings(c)
	if fault != nil && t["admin"] == "" && own.Of("admin").Origin == config.FromDefault {
		return nil, fault
	}
	addrs, err := adminAddresses(cmp.Or(t["admin"], viaLoopback(own.Of("admin").Text)))
	if err != nil {
		return nil, err
	}
	var plain, secure adminapi.Endpoint
	if plain.User = t["admin-user"]; plain.User != "" {
		if plain.Token, err = adminPassword(c, t); err != nil {
			return nil, err
		}
		secure.Token = plain.Token
	} else if file := t["admin-token-file"]; file != "" {
		if plain.Token, err = tokenIn(c, file); err != nil {
			return nil, err
		}
		secure.Token = plain.Token
	} else {
		plain.Token, _ = tokenIn(c, filepath.Join(own.Of("data").Text, adminapi.TokenFile)) // a node with --dev has none
	}
	for _, a := range addrs {
		node := plain
		node.Addr = a.hostPort
		if a.secure {
			node.Token = secure.Token
			if node.TLS, err = certs.Client(t["admin-ca"], t["admin-cert"], t["admin-key"]); err != nil {
				return nil, err
			}
		}
		nodes = append(nodes, node)
	}
	return nodes, nil
}
