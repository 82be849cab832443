package auth

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"
)

// XOAuth2 is the SASL mechanism in which a client sends an access token.
const XOAuth2 = "XOAUTH2"

// MaxToken is the size of the largest access token, in bytes. Every protocol's login has room for one.
const MaxToken = 32 << 10

// Trace receives the steps of a login, for an operator. The arguments after step are those of fmt.Sprintf, and hold no
// secret.
type Trace func(step, format string, args ...any)

// NoTrace is a Trace that discards the steps.
func NoTrace(string, string, ...any) {}

// Bearer is the client's message in XOAUTH2. Lease and Renews are extensions of OncemQ's own clients.
type Bearer struct {
	Token Password
	// Lease is a secret of the client. A later login with the same user and Lease extends the life of this one.
	Lease string
	// Renews is set if the client has logged in before. An expired token then means "try later", because the client
	// will get another.
	Renews bool
}

// Encode returns the SASL response.
func (b Bearer) Encode() []byte {
	text := "user=oncemq\x01auth=Bearer " + string(b.Token) + "\x01lease=" + b.Lease
	if b.Renews {
		text += "\x01renews=1"
	}
	return []byte(text + "\x01\x01")
}

// ParseBearer is the inverse of Encode. It ignores the user's name and unknown fields, and leaves missing ones empty.
func ParseBearer(response []byte) Bearer { return parseFields(string(response), "\x01") }

// BearerOf returns the Bearer of a client that sends a token as its password. Its user name can hold the extensions, as
// in "lease=SECRET,renews=1". Any other name means nothing.
func BearerOf(name string, token Password) Bearer {
	b := parseFields(name, ",")
	b.Token = token
	return b
}

func parseFields(text, separator string) (b Bearer) {
	for field := range strings.SplitSeq(text, separator) {
		switch key, value, _ := strings.Cut(field, "="); key {
		case "auth":
			_, token, _ := strings.Cut(value, " ")
			b.Token = Password(token)
		case "lease":
			b.Lease = value
		case "renews":
			b.Renews = true
		}
	}
	return b
}

// IsToken reports whether p has the form of a JSON Web Token. It verifies nothing.
func (p Password) IsToken() bool {
	var header struct{ Alg string }
	return p.decodePart(0, &header) && header.Alg != ""
}

// Expiry returns the time at which the token p claims to expire, or the zero time. It verifies nothing.
func (p Password) Expiry() time.Time {
	var claims struct{ Exp float64 }
	if !p.decodePart(1, &claims) || claims.Exp == 0 {
		return time.Time{}
	}
	return time.Unix(int64(claims.Exp), 0)
}

// Issuer returns the issuer that the token p claims to have, or "". It verifies nothing.
func (p Password) Issuer() string {
	var claims struct{ Iss string }
	p.decodePart(1, &claims)
	return claims.Iss
}

func (p Password) decodePart(i int, into any) bool {
	parts := strings.SplitN(string(p), ".", 4)
	if len(parts) != 3 {
		return false
	}
	text, err := base64.RawURLEncoding.DecodeString(parts[i])
	return err == nil && json.Unmarshal(text, into) == nil
}
