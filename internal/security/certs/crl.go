package certs

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
)

// This file reads and verifies certificate revocation lists. Section numbers are those of RFC 5280.

// maxCRL is the size limit of a file of revocation lists, in bytes.
const maxCRL = 64 << 20

// The extensions of lists (5.2) and of their entries (5.3).
const (
	oidIssuerAltName     = "2.5.29.18"
	oidNumber            = "2.5.29.20"
	oidReason            = "2.5.29.21"
	oidInvalidityDate    = "2.5.29.24"
	oidDelta             = "2.5.29.27"
	oidScope             = "2.5.29.28" // the issuing distribution point
	oidCertificateIssuer = "2.5.29.29"
	oidAuthorityKey      = "2.5.29.35"
)

// reasonRemove marks an entry whose certificate is no longer revoked (6.3.3 k).
const reasonRemove = 8

var (
	errNoList   = errors.New("not a revocation list")
	errIndirect = errors.New("is an indirect list, which is not supported: use each CA's own list")
)

// crl is one complete revocation list.
type crl struct {
	*x509.RevocationList
	// scope tells the lists of one CA apart, if it splits its certificates or the reasons between several.
	scope   string
	serials []string // in hexadecimal
}

// crlFile is the content of the file of tls-crl, with the older lists first. It has none without that setting.
type crlFile struct{ lists []*crl }

// loadCRLs reads the lists in file, which may be "". Errors wrap ErrFiles.
func loadCRLs(file string) (*crlFile, error) {
	if file == "" {
		return &crlFile{}, nil
	}
	lists, err := input.FromFile(context.Background(), file, readCRLs)
	if err != nil {
		return nil, fmt.Errorf("%w: tls-crl: %w", ErrFiles, err)
	}
	none := new(big.Int)
	slices.SortFunc(lists, func(a, b *crl) int {
		return cmp.Or(a.ThisUpdate.Compare(b.ThisUpdate), cmp.Or(a.Number, none).Cmp(cmp.Or(b.Number, none)))
	})
	return &crlFile{lists}, nil
}

// readCRLs reads one list in DER form, or any number in PEM form.
func readCRLs(r io.Reader) (lists []*crl, err error) {
	data, err := input.Bytes(r, maxCRL)
	if err != nil {
		return nil, err
	}
	if list, err := parseCRL(data); !errors.Is(err, errNoList) {
		return []*crl{list}, err
	}
	text, err := input.PEM(bytes.NewReader(data), maxCRL)
	// pem.Decode would skip a damaged block, and with it the revocations of a whole CA.
	want := (bytes.Count(text, []byte("X509 CRL--")) + 1) / 2
	if want == 0 {
		return nil, errors.Join(errors.New("want one revocation list in DER form, or any number in PEM form"), err)
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "X509 CRL" {
			continue
		}
		list, err := parseCRL(block.Bytes)
		if err == nil {
			lists = append(lists, list)
		} else if !errors.Is(err, errNoList) {
			return nil, err
		}
	}
	if len(lists) != want {
		return nil, fmt.Errorf("only %d of its %d revocation lists are intact", len(lists), want)
	}
	return lists, nil
}

func parseCRL(der []byte) (*crl, error) {
	parsed, err := parseAnyVersion(der)
	if err != nil {
		return nil, err
	}
	list := &crl{RevocationList: parsed}
	err = list.readExtensions(parsed.Extensions)
	for _, entry := range parsed.RevokedCertificateEntries {
		err = cmp.Or(err, list.readExtensions(entry.Extensions))
		if entry.ReasonCode != reasonRemove {
			list.serials = append(list.serials, entry.SerialNumber.Text(16))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s %w", list, err)
	}
	// The parsed entries take ten times the memory of their serial numbers.
	list.RevocationList = &x509.RevocationList{
		RawTBSRevocationList: parsed.RawTBSRevocationList, Signature: parsed.Signature, RawIssuer: parsed.RawIssuer,
		SignatureAlgorithm: parsed.SignatureAlgorithm, Issuer: parsed.Issuer, AuthorityKeyId: parsed.AuthorityKeyId,
		Number: parsed.Number, ThisUpdate: parsed.ThisUpdate, NextUpdate: parsed.NextUpdate,
	}
	return list, nil
}

// parseAnyVersion also reads version 1, which "openssl ca" writes without a crlnumber. Package x509 refuses that
// version, so it gets a copy with the version field added.
func parseAnyVersion(der []byte) (*x509.RevocationList, error) {
	var outer struct{ Signed, Algorithm, Signature asn1.RawValue }
	rest, err := asn1.Unmarshal(der, &outer)
	if err != nil || len(rest) > 0 {
		return nil, errNoList
	}
	signed := outer.Signed.FullBytes
	if !bytes.HasPrefix(outer.Signed.Bytes, []byte{asn1.TagInteger}) {
		version2 := []byte{asn1.TagInteger, 1, 1}
		outer.Signed.Bytes = slices.Concat(version2, outer.Signed.Bytes)
		outer.Signed.FullBytes = nil
		if der, err = asn1.Marshal(outer); err != nil {
			return nil, err
		}
	}
	list, err := x509.ParseRevocationList(der)
	if err != nil {
		return nil, fmt.Errorf("not a valid revocation list: %w", err)
	}
	list.RawTBSRevocationList = signed
	return list, nil
}

// readExtensions refuses the extensions that would make the list mean something else than it is taken for.
func (c *crl) readExtensions(all []pkix.Extension) error {
	for _, x := range all {
		switch x.Id.String() {
		case oidDelta:
			return errors.New("is a delta list, which is not supported: use the CA's complete list")
		case oidCertificateIssuer:
			return errIndirect
		case oidScope:
			if err := checkScope(x.Value); err != nil {
				return err
			}
			c.scope = digestOf(x.Value)
		case oidIssuerAltName, oidNumber, oidReason, oidInvalidityDate, oidAuthorityKey:
		default:
			if x.Critical {
				return fmt.Errorf("has the critical extension %s, which is not supported", x.Id)
			}
		}
	}
	return nil
}

// checkScope refuses a list about anything but its issuer's own certificates (5.2.5). Any narrower scope needs no
// check, because a CA uses each serial number once.
func checkScope(der []byte) error {
	const tagIndirect, tagAttributes = 4, 5
	var fields []asn1.RawValue
	if _, err := asn1.Unmarshal(der, &fields); err != nil {
		return errors.New("has a malformed issuing distribution point")
	}
	for _, field := range fields {
		set := !bytes.Equal(field.Bytes, []byte{0})
		switch {
		case set && field.Tag == tagIndirect:
			return errIndirect
		case set && field.Tag == tagAttributes:
			return errors.New("is for attribute certificates, which are not supported")
		}
	}
	return nil
}

// String names the list in messages.
func (c *crl) String() string {
	return fmt.Sprintf("the revocation list of %.200q", formatName(c.RawIssuer, c.Issuer))
}

// signer returns the keyOf the CA that has signed the list (6.3.3 f and g), or "" if no CA has its issuer's name.
func (c *crl) signer(cas []*x509.Certificate) (key string, err error) {
	issuer := nameOf(c.Issuer)
	for _, ca := range cas {
		if nameOf(ca.Subject) != issuer {
			continue
		}
		invalid := c.checkSignature(ca)
		switch {
		case invalid != nil:
			err = cmp.Or(err, fmt.Errorf("%s has no valid signature of that CA in tls-client-ca: %w", c, invalid))
		case ca.KeyUsage != 0 && ca.KeyUsage&x509.KeyUsageCRLSign == 0:
			err = fmt.Errorf("%s is from a CA whose certificate in tls-client-ca lacks the key usage cRLSign", c)
		default:
			return keyOf(ca), nil
		}
	}
	return "", err
}

// checkSignature also accepts RSA-PSS with a salt of any length. OpenSSL 3.0 chooses one that package x509 refuses.
func (c *crl) checkSignature(ca *x509.Certificate) error {
	if key, isRSA := ca.PublicKey.(*rsa.PublicKey); isRSA && c.SignatureAlgorithm == x509.UnknownSignatureAlgorithm {
		for _, kind := range []crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512} {
			hash := kind.New()
			hash.Write(c.RawTBSRevocationList)
			if rsa.VerifyPSS(key, kind, hash.Sum(nil), c.Signature, nil) == nil {
				return nil
			}
		}
	}
	return ca.CheckSignature(c.SignatureAlgorithm, c.RawTBSRevocationList, c.Signature)
}

// nameOf returns a parsed name in a form that does not depend on its encoding, its case or its spacing (7.1).
func nameOf(name pkix.Name) string {
	var parts []string
	for _, attribute := range name.Names {
		words := strings.Fields(strings.ToLower(fmt.Sprint(attribute.Value)))
		parts = append(parts, attribute.Type.String()+"="+strings.Join(words, " "))
	}
	return strings.Join(parts, ",")
}

// keyOf identifies a certificate's public key.
func keyOf(c *x509.Certificate) string { return digestOf(c.RawSubjectPublicKeyInfo) }

func digestOf(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }
