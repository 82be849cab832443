package command

import "fmt"

// Anonymous is the principal of unauthenticated clients. No user may have this name.
const Anonymous = "ANONYMOUS"

// MaxUserName is the longest user name, in bytes. Even with every byte escaped, it fits a SASL frame of 512
// bytes.
const MaxUserName = 128

// The first byte of encoded keys. Any other value stops the node.
const (
	scramVersion    = 1
	digestVersion   = 2 // from feature level 3: the digest key follows
	previousVersion = 3 // from feature level 6: the digest key and the previous keys follow
	retainedVersion = 4 // from feature level 8: the retained keys follow those
)

// ScramKeys is the stored form of a password (RFC 5802 section 3). It suffices to verify the password, but not
// to recover it. The keys are still secrets, and are never printed. If Iterations is 0, the user has no
// password and can log in only with a certificate.
type ScramKeys struct {
	Iterations uint32
	Salt       [16]byte
	// Stored and Server are the StoredKey and ServerKey of each hash.
	Stored256, Server256 [32]byte
	Stored512, Server512 [64]byte
	// Digest is MD5(name:password), for Open MQ's digest login. It is as good as the password for that login, so it is
	// all zeros unless an operator has enabled it for the user.
	Digest [16]byte
	// Previous is zero unless the password has replaced one with the same salt and iterations.
	Previous PreviousKeys
	// Retained is zero unless an operator has chosen that the previous password logs in too.
	Retained RetainedKeys
}

// RetainedKeys are the ServerKeys of the previous password, which a SCRAM login needs besides its PreviousKeys.
type RetainedKeys struct {
	Server256 [32]byte
	Server512 [64]byte
}

// Retains reports whether the previous password logs in too.
func (k *ScramKeys) Retains() bool { return k.Retained != RetainedKeys{} }

// PreviousKeys recognize a client that still uses a replaced password. By themselves, they log nobody in.
type PreviousKeys struct {
	Stored256 [32]byte
	Stored512 [64]byte
	Digest    [16]byte
}

// version returns the first version of the encoding that can hold k.
func (k *ScramKeys) version() byte {
	switch {
	case k.Retains():
		return retainedVersion
	case k.Previous != PreviousKeys{}:
		return previousVersion
	case k.HasDigest():
		return digestVersion
	}
	return scramVersion
}

// parts returns the fields of fixed size that a version encodes, in order.
func (k *ScramKeys) parts(version byte) [][]byte {
	all := [][]byte{k.Salt[:], k.Stored256[:], k.Server256[:], k.Stored512[:], k.Server512[:]}
	if version >= digestVersion {
		all = append(all, k.Digest[:])
	}
	if version >= previousVersion {
		all = append(all, k.Previous.Stored256[:], k.Previous.Stored512[:], k.Previous.Digest[:])
	}
	if version >= retainedVersion {
		all = append(all, k.Retained.Server256[:], k.Retained.Server512[:])
	}
	return all
}

// HasDigest reports whether the user may use Open MQ's digest login.
func (k *ScramKeys) HasDigest() bool { return k.Digest != [16]byte{} }

// None reports whether the user has no password.
func (k *ScramKeys) None() bool { return k.Iterations == 0 }

// String hides the keys.
func (k ScramKeys) String() string { return fmt.Sprintf("{%d iterations, keys hidden}", k.Iterations) }

// GoString hides the keys.
func (k ScramKeys) GoString() string { return k.String() }

// AppendScramKeys appends the encoding of k to dst. It appends nothing if there is no password.
func AppendScramKeys(dst []byte, k *ScramKeys) []byte {
	if k.None() {
		return dst
	}
	version := k.version()
	dst = appendUint(append(dst, version), uint64(k.Iterations))
	for _, b := range k.parts(version) {
		dst = append(dst, b...)
	}
	return dst
}

// DecodeScramKeys is the inverse of AppendScramKeys. Errors wrap ErrEncoding.
func DecodeScramKeys(src []byte) (k ScramKeys, err error) {
	if len(src) == 0 {
		return k, nil
	}
	r := newReader(src)
	v := r.Byte()
	if v < scramVersion || v > retainedVersion {
		r.Failf("version %d of a user's keys: written by a newer version", v)
	}
	k.Iterations = r.uint32()
	for _, b := range k.parts(v) {
		r.Fill(b)
	}
	if k.Iterations == 0 || r.more() || k.version() != v {
		r.Failf("invalid user keys")
	}
	if r.Err() != nil {
		return ScramKeys{}, r.Err()
	}
	return k, nil
}

// UserRule specifies whether UserPut expects the user to exist.
type UserRule uint8

// The rules.
const (
	// UserNew is refused if the user exists.
	UserNew UserRule = 1 + iota
	// UserChange is refused if the user does not exist.
	UserChange
	// UserDiscardOld is like UserChange, but keeps the user's keys, and ends only its retained password.
	UserDiscardOld
)

// UserPut creates a user or changes its password. Only the admin API proposes it. The proposing node normalizes
// the name (SASLprep), generates the salt and computes the keys, so the password never enters the log.
// EffectUser answers it.
type UserPut struct {
	Request uint64
	Rule    UserRule
	Name    string
	// Seed is 32 random bytes from the proposing node. The state keeps the seed of the very first UserPut. All
	// nodes derive from it the same fake salts for unknown users.
	Seed [32]byte
	Keys ScramKeys
}

// KindUserPut is the kind of UserPut.
const KindUserPut Kind = 28

func init() { register[UserPut]() }

// Header implements Command.
func (c *UserPut) Header() Header {
	return Header{Kind: KindUserPut, Level: Level1, From: FromNode, Request: &c.Request, Answer: EffectUser}
}

func (c *UserPut) level() uint32 {
	if c.Keys.Retains() || c.Rule == UserDiscardOld {
		return RetainedPasswords.Level()
	}
	if c.Keys.version() == previousVersion {
		return PreviousPasswords.Level()
	}
	return level3If(c.Keys.HasDigest())
}

func (c *UserPut) append(dst []byte) []byte {
	dst = appendUint(dst, c.Request)
	dst = append(dst, byte(c.Rule))
	dst = appendString(dst, c.Name)
	dst = append(dst, c.Seed[:]...)
	return appendBytes(dst, AppendScramKeys(nil, &c.Keys))
}

func (c *UserPut) decode(r *reader) {
	c.Request = r.Uint()
	if c.Rule = UserRule(r.Byte()); c.Rule < UserNew || c.Rule > UserDiscardOld {
		r.Failf("unknown rule for a user")
	}
	c.Name = r.Text()
	r.Fill(c.Seed[:])
	keys, err := DecodeScramKeys(r.Bytes())
	r.Fail(err)
	c.Keys = keys
}

// UserDelete deletes a user, and closes its connections in the same step. Its sessions and messages stay under
// its name. Only the admin API proposes it. EffectUser answers it.
type UserDelete struct {
	Request uint64
	Name    string
}

// KindUserDelete is the kind of UserDelete.
const KindUserDelete Kind = 29

func init() { register[UserDelete]() }

// Header implements Command.
func (c *UserDelete) Header() Header {
	return Header{Kind: KindUserDelete, Level: Level1, From: FromNode, Request: &c.Request, Answer: EffectUser}
}

func (c *UserDelete) append(dst []byte) []byte {
	return appendString(appendUint(dst, c.Request), c.Name)
}
func (c *UserDelete) decode(r *reader) { c.Request, c.Name = r.Uint(), r.Text() }
