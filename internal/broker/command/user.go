package command

import "fmt"

// Anonymous is the principal of clients that did not say who they are. No user may
// have this name.
const Anonymous = "ANONYMOUS"

// MaxUserName is the highest length of a user's name in bytes: with each byte escaped
// it still fits a SASL frame of 512 bytes.
const MaxUserName = 128

// The first byte of encoded keys. Another one stops the node.
const (
	scramVersion  = 1
	digestVersion = 2 // from feature level 3: the digest key follows
)

// ScramKeys are what is kept of a password (RFC 5802 section 3): enough to check it,
// not to read it. Iterations 0 means that there is no password: the user can only
// come with a certificate. The keys are secrets all the same and never printed.
type ScramKeys struct {
	Iterations uint32
	Salt       [16]byte
	// Stored and Server are the StoredKey and ServerKey of each hash.
	Stored256, Server256 [32]byte
	Stored512, Server512 [64]byte
	// Digest is MD5(name:password), for Open MQ's digest login. It is as good as the password for that login, so it is
	// all zeros unless an operator has enabled it for the user.
	Digest [16]byte
}

// HasDigest reports whether the user may use Open MQ's digest login.
func (k *ScramKeys) HasDigest() bool { return k.Digest != [16]byte{} }

// None reports that there is no password.
func (k *ScramKeys) None() bool { return k.Iterations == 0 }

// String hides the keys.
func (k ScramKeys) String() string { return fmt.Sprintf("{%d iterations, keys hidden}", k.Iterations) }

// GoString hides the keys.
func (k ScramKeys) GoString() string { return k.String() }

// AppendScramKeys adds the encoding of k to dst; nothing where there is no password.
func AppendScramKeys(dst []byte, k *ScramKeys) []byte {
	if k.None() {
		return dst
	}
	version, digest := byte(scramVersion), []byte(nil)
	if k.HasDigest() {
		version, digest = digestVersion, k.Digest[:]
	}
	dst = appendUint(append(dst, version), uint64(k.Iterations))
	for _, b := range [][]byte{k.Salt[:], k.Stored256[:], k.Server256[:], k.Stored512[:], k.Server512[:]} {
		dst = append(dst, b...)
	}
	return append(dst, digest...)
}

// DecodeScramKeys is the inverse of AppendScramKeys. Errors wrap ErrEncoding.
func DecodeScramKeys(src []byte) (k ScramKeys, err error) {
	if len(src) == 0 {
		return k, nil
	}
	r := newReader(src)
	v := r.Byte()
	if v != scramVersion && v != digestVersion {
		r.Failf("version %d of a user's keys: written by a newer version", v)
	}
	k.Iterations = r.uint32()
	for _, b := range [][]byte{k.Salt[:], k.Stored256[:], k.Server256[:], k.Stored512[:], k.Server512[:]} {
		r.Fill(b)
	}
	if v == digestVersion {
		r.Fill(k.Digest[:])
	}
	if k.Iterations == 0 || r.more() || k.HasDigest() != (v == digestVersion) {
		r.Failf("invalid user keys")
	}
	if r.Err() != nil {
		return ScramKeys{}, r.Err()
	}
	return k, nil
}

// UserRule says what UserPut expects to find.
type UserRule uint8

// The rules.
const (
	// UserNew: refused where there is a user of that name.
	UserNew UserRule = 1 + iota
	// UserChange: refused where there is none.
	UserChange
)

// UserPut makes a user or changes its password. Only a node itself gives it, for the
// admin API. Its home has prepared the name (SASLprep), drawn the salt and computed
// the keys: the password stands nowhere. Answer: EffectUser.
type UserPut struct {
	Request uint64
	Rule    UserRule
	Name    string
	// Seed is 32 bytes drawn at the home. State keeps those of the first UserPut ever:
	// the salts shown for unknown users are derived from them, alike on all nodes.
	Seed [32]byte
	Keys ScramKeys
}

// Kind implements Command.
func (*UserPut) Kind() Kind { return KindUserPut }

func (c *UserPut) level() uint32 { return level3If(c.Keys.HasDigest()) }

func (c *UserPut) append(dst []byte) []byte {
	dst = appendUint(dst, c.Request)
	dst = append(dst, byte(c.Rule))
	dst = appendString(dst, c.Name)
	dst = append(dst, c.Seed[:]...)
	return appendBytes(dst, AppendScramKeys(nil, &c.Keys))
}

func (c *UserPut) decode(r *reader) {
	c.Request = r.Uint()
	if c.Rule = UserRule(r.Byte()); c.Rule != UserNew && c.Rule != UserChange {
		r.Failf("unknown rule for a user")
	}
	c.Name = r.Text()
	r.Fill(c.Seed[:])
	keys, err := DecodeScramKeys(r.Bytes())
	r.Fail(err)
	c.Keys = keys
}

// UserDelete takes a user away and ends its connections in the same step. What it
// left, sessions and messages, stays the name's. Only a node itself gives it. Answer:
// EffectUser.
type UserDelete struct {
	Request uint64
	Name    string
}

// Kind implements Command.
func (*UserDelete) Kind() Kind { return KindUserDelete }

func (c *UserDelete) append(dst []byte) []byte {
	return appendString(appendUint(dst, c.Request), c.Name)
}
func (c *UserDelete) decode(r *reader) { c.Request, c.Name = r.Uint(), r.Text() }
