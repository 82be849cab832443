package certs

import (
	"bytes"
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/oncemq/oncemq/internal/input"
)

// maxCRL is the size limit of a file of revocation lists, in bytes.
const maxCRL = 64 << 20

// revocations is the content of a file of revocation lists. Their signatures are not checked: the file is as trusted
// as that of the CAs, and its issuer may be an intermediate CA that only clients present.
type revocations struct {
	revoked map[issued]bool
	// nextUpdate is the earliest time at which one of the lists should have been replaced, or zero.
	nextUpdate time.Time
}

// issued identifies a certificate. The issuer is text, because a name has several encodings.
type issued struct{ issuer, serial string }

// loadRevocations revokes nothing if file is empty. Errors wrap ErrFiles.
func loadRevocations(file string) (*revocations, error) {
	if file == "" {
		return &revocations{}, nil
	}
	all, err := input.FromFile(context.Background(), file, readRevocations)
	if err != nil {
		return nil, fmt.Errorf("%w: tls-crl: %w", ErrFiles, err)
	}
	return all, nil
}

// readRevocations reads one list in DER form, or any number in PEM form.
func readRevocations(r io.Reader) (*revocations, error) {
	data, err := input.Bytes(r, maxCRL)
	if err != nil {
		return nil, err
	}
	all := &revocations{revoked: map[issued]bool{}}
	if all.add(data) == nil {
		return all, nil
	}
	text, err := input.PEM(bytes.NewReader(data), maxCRL)
	// pem.Decode would skip a damaged block, and with it the revocations of a whole CA.
	want := (bytes.Count(text, []byte("X509 CRL--")) + 1) / 2
	if err != nil || want == 0 {
		return nil, errors.New("want one revocation list in DER form, or any number in PEM form")
	}
	found := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "X509 CRL" && all.add(block.Bytes) == nil {
			found++
		}
	}
	if found != want {
		return nil, fmt.Errorf("only %d of its %d revocation lists are intact", found, want)
	}
	return all, nil
}

func (r *revocations) add(der []byte) error {
	// x509.ParseRevocationList refuses version 1, which "openssl ca" writes without a crlnumber.
	var list pkix.CertificateList
	rest, err := asn1.Unmarshal(der, &list)
	if err != nil || len(rest) > 0 {
		return errors.New("not a revocation list")
	}
	var name pkix.Name
	name.FillFromRDNSequence(&list.TBSCertList.Issuer)
	issuer := name.String()
	for _, entry := range list.TBSCertList.RevokedCertificates {
		r.revoked[issued{issuer, entry.SerialNumber.String()}] = true
	}
	if next := list.TBSCertList.NextUpdate; !next.IsZero() && (r.nextUpdate.IsZero() || next.Before(r.nextUpdate)) {
		r.nextUpdate = next
	}
	return nil
}

// check returns an error if a certificate in one of the chains is revoked.
func (r *revocations) check(chains [][]*x509.Certificate) error {
	for _, chain := range chains {
		for _, c := range chain {
			if r.revoked[issued{c.Issuer.String(), c.SerialNumber.String()}] {
				return fmt.Errorf("the certificate %.200q with serial number %X is revoked", c.Subject, c.SerialNumber)
			}
		}
	}
	return nil
}
