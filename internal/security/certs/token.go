package certs

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
)

// ErrToken is wrapped by errors about the text of a token.
var ErrToken = errors.New("oncemq: not a join token")

const (
	// tokenPrefix starts a token's text, so that people and secret scanners recognize it.
	tokenPrefix = "oncemq-join-"
	// tokenVersion is the first encoded byte after the prefix.
	tokenVersion = 1
	// MaxTokenAddresses is the most addresses in a token.
	MaxTokenAddresses = 16
	maxTokenAddress   = 255
	maxTokenText      = 8 << 10
)

// Token lets its holder join a cluster, once. Its text is a secret.
type Token struct {
	// Secret is random. The cluster stores only its hash.
	Secret [32]byte
	// CAFingerprint is the fingerprint of the cluster's CA.
	CAFingerprint [32]byte
	// Addresses are the peer addresses of the members, as host:port.
	Addresses []string
}

// NewToken returns a token with a new random secret.
func NewToken(caFingerprint [32]byte, addresses []string) Token {
	t := Token{CAFingerprint: caFingerprint, Addresses: addresses}
	_, _ = rand.Read(t.Secret[:]) // never fails
	return t
}

// Hash returns the hash that the cluster stores. A plain SHA-256 suffices, because 256 random bits cannot be
// guessed.
func (t Token) Hash() [32]byte { return TokenHash(t.Secret) }

// TokenHash returns the Hash of a token with the given secret.
func TokenHash(secret [32]byte) [32]byte {
	return sha256.Sum256(append([]byte("oncemq join token"), secret[:]...))
}

// String hides the secret.
func (t Token) String() string { return tokenPrefix + "(hidden)" }

// GoString hides the secret.
func (t Token) GoString() string { return t.String() }

// MarshalText hides the secret, so that it cannot reach JSON or a log by accident. Use Text to reveal it.
func (t Token) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// Text returns the token with its secret, as one line to give to the joining node.
func (t Token) Text() string {
	b := []byte{tokenVersion}
	b = append(b, t.Secret[:]...)
	b = append(b, t.CAFingerprint[:]...)
	b = binary.AppendUvarint(b, uint64(len(t.Addresses)))
	for _, a := range t.Addresses {
		b = binary.AppendUvarint(b, uint64(len(a)))
		b = append(b, a...)
	}
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(b)
}

// ParseToken parses the output of Text. Errors wrap ErrToken, and never contain the text.
func ParseToken(text string) (t Token, err error) {
	text = strings.TrimSpace(text)
	code, ok := strings.CutPrefix(text, tokenPrefix)
	if !ok || len(text) > maxTokenText {
		return t, fmt.Errorf("%w: want one line that begins with %s and has at most %d bytes",
			ErrToken, tokenPrefix, maxTokenText)
	}
	b, err := base64.RawURLEncoding.DecodeString(code)
	if err != nil || len(b) < 1+4 {
		return t, fmt.Errorf("%w: it is incomplete or contains invalid characters", ErrToken)
	}
	if b[0] != tokenVersion {
		return t, fmt.Errorf(
			"%w: it has version %d, and this program supports %d; use the release that the cluster runs",
			ErrToken, b[0], tokenVersion)
	}
	b, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if crc32.ChecksumIEEE(b) != sum {
		return t, fmt.Errorf("%w: it is incomplete or was altered", ErrToken)
	}
	b = b[1:]
	if len(b) < len(t.Secret)+len(t.CAFingerprint) {
		return t, fmt.Errorf("%w: too short", ErrToken)
	}
	b = b[copy(t.Secret[:], b):]
	b = b[copy(t.CAFingerprint[:], b):]
	n, k := binary.Uvarint(b)
	if k <= 0 || n == 0 || n > MaxTokenAddresses {
		return Token{}, fmt.Errorf("%w: %d addresses", ErrToken, n)
	}
	b = b[k:]
	for range n {
		size, k := binary.Uvarint(b)
		if k <= 0 || size == 0 || size > maxTokenAddress || size > uint64(len(b)-k) {
			return Token{}, fmt.Errorf("%w: an address in it is truncated", ErrToken)
		}
		t.Addresses = append(t.Addresses, string(b[k:k+int(size)]))
		b = b[k+int(size):]
	}
	if len(b) > 0 {
		return Token{}, fmt.Errorf("%w: %d extra bytes at its end", ErrToken, len(b))
	}
	return t, nil
}
