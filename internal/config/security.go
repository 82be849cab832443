package config

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
)

// SecurityFlags is the unparsed form of Security.
type SecurityFlags struct {
	BridgeSecrets, TLSCRL, TLSRequireClientCert, CleartextNetworks, ProxyNetworks string
}

// Security holds the settings that protect credentials. All of them can be reloaded.
type Security struct {
	// BridgeSecrets is the directory with the passwords of bridges, or empty.
	BridgeSecrets string
	// TLSCRL is the file with the revocation lists for client certificates, or empty.
	TLSCRL string
	// TLSRequireClientCert has the names of the settings whose listeners refuse a client without a certificate.
	TLSRequireClientCert []string
	// CleartextNetworks are the networks whose clients may send a password or an access token without TLS.
	CleartextNetworks []netip.Prefix
	// ProxyNetworks are the networks whose connections begin with a header of the PROXY protocol.
	ProxyNetworks []netip.Prefix
}

func (f *SecurityFlags) securitySettings() []Setting {
	return []Setting{
		{"tls-crl", "", Reloads | Path, &f.TLSCRL, "`FILE` with the revocation lists for client certificates, as PEM " +
			"or DER; it is read again when it changes"},
		{"tls-require-client-cert", "", Reloads, &f.TLSRequireClientCert, "comma-separated `LISTENERS` that refuse a " +
			"client without a certificate: listen-tls, listen-wss, admin-tls (default: none)"},
		{"cleartext-networks", "", Reloads, &f.CleartextNetworks, "comma-separated `NETWORKS`, such as 10.1.0.0/16, " +
			"whose clients may send passwords and access tokens without TLS (default: none)"},
		{"proxy-networks", "", Reloads, &f.ProxyNetworks, "comma-separated `NETWORKS` of load balancers, which must " +
			"name each client by the PROXY protocol on the client ports and admin-tls (default: none)"},
		{"bridge-secrets", "", Reloads | Path, &f.BridgeSecrets, "`DIR` with a file for each password that a bridge " +
			"names as its secret, and with nothing else"},
	}
}

// parseSecurity must run after the other settings have been parsed.
func (s *Serve) parseSecurity(f *ServeFlags) (faults []error) {
	s.Security = Security{BridgeSecrets: f.BridgeSecrets, TLSCRL: f.TLSCRL}
	networks := func(setting, list string) (all []netip.Prefix) {
		for _, item := range input.List(list) {
			network, err := parseNetwork(setting, item)
			if err != nil {
				faults = append(faults, err)
			}
			all = append(all, network)
		}
		return all
	}
	s.CleartextNetworks = networks("cleartext-networks", f.CleartextNetworks)
	s.ProxyNetworks = networks("proxy-networks", f.ProxyNetworks)
	if slices.ContainsFunc(s.ProxyNetworks, func(network netip.Prefix) bool { return network.Bits() == 0 }) {
		faults = append(faults, Fault("proxy-networks", f.ProxyNetworks, "every client could choose its own address",
			"only the addresses of the load balancers"))
	}
	if len(s.CleartextNetworks) > 0 && s.NoPlain {
		faults = append(faults, Fault("cleartext-networks", f.CleartextNetworks,
			"sasl-plain is false, which forbids all passwords in clear", "only one of the two"))
	}
	if s.TLSCRL != "" && s.TLSClientCA == "" {
		faults = append(faults, Fault("tls-crl", s.TLSCRL, "clients are not asked for certificates",
			"use it with --tls-client-ca"))
	}
	faults = append(faults, s.parseRequiredCertificates(f.TLSRequireClientCert)...)
	if other := f.sharesBridgeSecrets(); other != "" {
		faults = append(faults, Fault("bridge-secrets", f.BridgeSecrets,
			"a bridge could send the contents of "+other+" to any host", "a directory that has only bridges' passwords"))
	}
	return faults
}

// parseNetwork reads a network in CIDR notation, or a single address.
func parseNetwork(setting, text string) (netip.Prefix, error) {
	network, _ := netip.ParsePrefix(text) // the result is invalid after an error
	if addr, err := netip.ParseAddr(text); err == nil && addr.Zone() == "" {
		network = netip.PrefixFrom(addr, addr.BitLen())
	}
	switch {
	case !network.IsValid() || network.Addr().Is4In6() || (network.IsSingleIP() && network.Addr().IsUnspecified()):
		return network, Fault(setting, text, "not a network",
			"IP addresses or networks, such as 127.0.0.6,10.1.0.0/16,fd00::/8")
	case network != network.Masked():
		return network, Fault(setting, text, "it could mean one address or its whole network",
			network.Addr().String()+" or "+network.Masked().String())
	}
	return network, nil
}

func (s *Serve) parseRequiredCertificates(text string) (faults []error) {
	const setting = "tls-require-client-cert"
	for _, name := range input.List(strings.ToLower(text)) {
		if name != "listen-tls" && name != "listen-wss" && name != "admin-tls" {
			faults = append(faults, Fault(setting, name, "not a listener with TLS", "listen-tls, listen-wss or admin-tls"))
		}
		s.TLSRequireClientCert = append(s.TLSRequireClientCert, name)
	}
	if len(s.TLSRequireClientCert) > 0 && s.TLSClientCA == "" {
		faults = append(faults, Fault(setting, text, "no CA is trusted for clients", "use it with --tls-client-ca"))
	}
	return faults
}

// sharesBridgeSecrets returns the name of a setting whose files are in the directory of bridge-secrets, or "".
func (f *ServeFlags) sharesBridgeSecrets() string {
	if sameFile(f.BridgeSecrets, f.Data) {
		return "data"
	}
	for _, setting := range f.settings() {
		path, isText := setting.field.(*string)
		if !isText || setting.Traits&Path == 0 || *path == "" || path == &f.BridgeSecrets {
			continue
		}
		if sameFile(filepath.Dir(*path), f.BridgeSecrets) {
			return setting.Name
		}
	}
	return ""
}
