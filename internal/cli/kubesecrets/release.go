package kubesecrets

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/security/certs"
)

// oldCertificate is the Secret in which the chart of v0.3.0 expected the nodes' certificate.
const oldCertificate = "oncemq-tls"

// Release specifies which Secrets a Helm release needs. Their names start with the release's.
type Release struct {
	Name string
	// Cluster and Admin ask for the nodes' shared secret, and for the first password of the user admin.
	Cluster, Admin bool
	// Hosts are the DNS names and IP addresses of the nodes' certificate. Without any, none is created.
	Hosts []string
	// Clients asks for the client certificates of the chart's jobs and of Prometheus.
	Clients bool
	// ClientCAs is the PEM text of further CAs whose clients the nodes trust. It needs Clients.
	ClientCAs string
}

// Ensure creates the Secrets that are missing. It replaces the nodes' certificate if that is not for Hosts, is not
// from the release's CA, or has the dates of an earlier version. After an error, it is safe to call again.
func (r *Release) Ensure(ctx context.Context, n *Namespace) error {
	// The certificate comes first, because pods wait only for the other Secrets.
	if len(r.Hosts) > 0 {
		if err := r.ensureCertificate(ctx, n); err != nil {
			return err
		}
	}
	if r.Clients {
		if err := r.ensureClients(ctx, n); err != nil {
			return err
		}
	}
	if r.Admin {
		if err := ensureRandom(ctx, n, r.Name+"-admin", "password"); err != nil {
			return err
		}
	}
	if r.Cluster {
		return ensureRandom(ctx, n, r.Name+"-cluster", "secret")
	}
	return nil
}

func ensureRandom(ctx context.Context, n *Namespace, name, key string) error {
	s, err := n.secret(ctx, name)
	if err != nil {
		return err
	}
	if len(s.Data[key]) == 0 {
		s.Data[key] = []byte(rand.Text() + rand.Text())
	}
	return s.write(ctx, n)
}

func (r *Release) ensureCertificate(ctx context.Context, n *Namespace) error {
	certificate, err := n.secret(ctx, r.Name+"-certificate")
	if err != nil {
		return err
	}
	ca, err := n.secret(ctx, r.Name+"-ca")
	if err != nil {
		return err
	}
	if !ca.exists() {
		if certificate.exists() {
			return fmt.Errorf("the Secret %s is missing, and a new CA would lock out every client; restore it, "+
				"set tlsSecret=%s, or delete that Secret too to get a new CA", ca.Metadata.Name, certificate.Metadata.Name)
		}
		old, err := n.secret(ctx, oldCertificate)
		if err != nil {
			return err
		}
		if old.exists() {
			return fmt.Errorf("a new CA would lock out every client that trusts the Secret %s; set tlsSecret=%[1]s, "+
				"or delete that Secret to get a new CA", oldCertificate)
		}
		ca.Data["ca.crt"], ca.Data["ca.key"], err = certs.NewIssuer(r.Name+" CA", time.Now())
		if err != nil {
			return err
		}
	}
	if err := r.sign(certificate, ca); err != nil {
		return fmt.Errorf("signing a certificate with ca.crt and ca.key of the Secret %s: %w", ca.Metadata.Name, err)
	}
	if err := ca.write(ctx, n); err != nil {
		return err
	}
	if err := certificate.write(ctx, n); err != nil {
		return err
	}
	return publish(ctx, n, ca)
}

// sign fills the Secret certificate, unless it is up to date.
func (r *Release) sign(certificate, ca *secret) error {
	issuer, err := certs.ParseIssuer(ca.Data["ca.crt"], ca.Data["ca.key"])
	if err != nil {
		return err
	}
	certificate.Data["ca.crt"] = ca.Data["ca.crt"]
	if issuer.Issued(certificate.Data["tls.crt"], r.Hosts) {
		return nil
	}
	certificate.Type = "kubernetes.io/tls"
	certificate.Data["tls.crt"], certificate.Data["tls.key"], err = issuer.Issue(r.Name, r.Hosts, time.Now())
	return err
}

// publish copies the CA's certificate to a ConfigMap, so that clients need no access to a Secret.
func publish(ctx context.Context, n *Namespace, ca *secret) error {
	public, err := read[string](ctx, n, "ConfigMap", ca.Metadata.Name)
	if err != nil {
		return err
	}
	public.Data["ca.crt"] = string(ca.Data["ca.crt"])
	return public.write(ctx, n)
}

func (r *Release) ensureClients(ctx context.Context, n *Namespace) error {
	s, err := n.secret(ctx, r.Name+"-clients")
	if err != nil {
		return err
	}
	if len(s.Data) == 0 {
		s.Data, err = r.newClients()
		if err != nil {
			return err
		}
	}
	s.Data["trusted.crt"] = slices.Concat(s.Data["ca.crt"], []byte(r.ClientCAs))
	return s.write(ctx, n)
}

// newClients discards the key of the clients' CA, so that it can sign no other client.
func (r *Release) newClients() (map[string][]byte, error) {
	cert, key, err := certs.NewIssuer(r.Name+" clients", time.Now())
	if err != nil {
		return nil, err
	}
	issuer, err := certs.ParseIssuer(cert, key)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{"ca.crt": cert}
	for _, user := range []string{"admin", "oncemq-monitor"} {
		files[user+".crt"], files[user+".key"], err = issuer.Issue(user, []string{user}, time.Now())
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}
