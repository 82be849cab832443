package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/xdg-go/scram"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Iterations is the number of PBKDF2 rounds for new keys. They take about 10 to 30 ms of CPU time, which with
// SCRAM is the client's [8.4].
const Iterations = 50_000

// User holds what authentication needs to know about a user.
type User struct {
	// Name is normalized by the function Name.
	Name string
	// Keys are derived from the user's password, or are fake keys that match no password.
	Keys command.ScramKeys
	// Exists is false if Keys are the fake ones from Unknown.
	Exists bool
	// Proved is the password that the client has proved. Verifier.Check and ScramServer.Step set it.
	Proved PasswordID
}

// Find looks up a user by its normalized name, after a read barrier [8.1]. If there is no such user, it returns
// the result of Unknown. An error means that the barrier failed, so the answer is unknown. The client is then
// told to try later, and is never denied (C16).
type Find func(name string) (User, error)

// NewKeys derives the keys of a password. It runs PBKDF2 twice, so callers should limit its concurrency. Errors
// wrap ErrPassword.
func NewKeys(p Password, salt [16]byte, iterations int) (k command.ScramKeys, err error) {
	k.Iterations, k.Salt = uint32(iterations), salt
	if err = derive(scram.SHA256, p, &k, k.Stored256[:], k.Server256[:]); err == nil {
		err = derive(scram.SHA512, p, &k, k.Stored512[:], k.Server512[:])
	}
	if err != nil {
		return command.ScramKeys{}, err
	}
	return k, nil
}

// Replacing returns k with the keys that recognize the password of old. That needs the same salt and iterations,
// because a SCRAM client derives its proof from those that the node names. The unsalted digest key is kept only while
// the user has one.
func Replacing(k command.ScramKeys, old *command.ScramKeys) command.ScramKeys {
	switch {
	case factors(&k) != factors(old):
	case k.Stored256 == old.Stored256: // the same password is set again
		k.Previous = old.Previous
	default:
		k.Previous = command.PreviousKeys{Stored256: old.Stored256, Stored512: old.Stored512, Digest: old.Digest}
	}
	if !k.HasDigest() {
		k.Previous.Digest = [16]byte{}
	}
	return k
}

// Retaining returns k, a result of Replacing, such that the password of old logs in too. If that is k's own, the one
// that old retains does. It reports false if old retains a third password, which programs may still be using.
func Retaining(k command.ScramKeys, old *command.ScramKeys) (command.ScramKeys, bool) {
	if k.Stored256 == old.Stored256 {
		k.Retained = old.Retained
		return k, true
	}
	k.Retained = command.RetainedKeys{Server256: old.Server256, Server512: old.Server512}
	return k, !old.Retains() || k.Stored256 == old.Previous.Stored256
}

// previousOf returns the keys of the previous password. They can complete a SCRAM login only if k retains it.
func previousOf(k command.ScramKeys) command.ScramKeys {
	k.Stored256, k.Stored512 = k.Previous.Stored256, k.Previous.Stored512
	k.Server256, k.Server512 = k.Retained.Server256, k.Retained.Server512
	return k
}

// PasswordID tells a user's passwords apart, and does not help to log in. It is 0 for none.
type PasswordID uint64

// CurrentPassword identifies the newest password of k.
func CurrentPassword(k *command.ScramKeys) PasswordID { return passwordID(k.Stored256) }

// PreviousPassword identifies the one before it.
func PreviousPassword(k *command.ScramKeys) PasswordID { return passwordID(k.Previous.Stored256) }

// LogsIn reports whether the password is the newest one of k, or one that k retains.
func (id PasswordID) LogsIn(k *command.ScramKeys) bool {
	return !k.None() && (id == CurrentPassword(k) || (k.Retains() && id == PreviousPassword(k)))
}

func passwordID(storedKey [32]byte) PasswordID {
	sum := sha256.Sum256(storedKey[:])
	return PasswordID(binary.BigEndian.Uint32(sum[:])) + 1
}

func derive(hash scram.HashGeneratorFcn, p Password, k *command.ScramKeys, storedKey, serverKey []byte) error {
	text, err := p.prepare()
	if err != nil {
		return err
	}
	client, err := hash.NewClientUnprepped("", text, "")
	if err != nil {
		return fmt.Errorf("%w: cannot derive SCRAM keys from it", ErrPassword)
	}
	c, err := client.GetStoredCredentialsWithError(factors(k))
	if err != nil {
		return fmt.Errorf("%w: cannot derive SCRAM keys from it", ErrPassword)
	}
	copy(storedKey, c.StoredKey)
	copy(serverKey, c.ServerKey)
	return nil
}

func factors(k *command.ScramKeys) scram.KeyFactors {
	return scram.KeyFactors{Salt: string(k.Salt[:]), Iters: int(k.Iterations)}
}

// Match returns the password of keys that p is, the current or a retained one, or else 0. It runs PBKDF2, so callers
// should limit its concurrency.
func Match(p Password, keys *command.ScramKeys) PasswordID {
	got := *keys
	if derive(scram.SHA256, p, &got, got.Stored256[:], got.Server256[:]) != nil {
		return 0
	}
	retained := hmac.Equal(got.Stored256[:], keys.Previous.Stored256[:]) && keys.Retains()
	if !hmac.Equal(got.Stored256[:], keys.Stored256[:]) && !retained {
		return 0
	}
	return CurrentPassword(&got)
}

// Unknown returns a fake user for a name that does not exist or has no password. Its salt is the same at all
// times and on all nodes, as a real user's is, and no password matches its keys. seed is a secret that the
// cluster shares.
func Unknown(seed [32]byte, name string) User {
	u := User{Name: name, Keys: command.ScramKeys{Iterations: Iterations}}
	for _, part := range []struct {
		what string
		into []byte
	}{
		{"salt", u.Keys.Salt[:]},
		{"256", u.Keys.Stored256[:]},
		{"512a", u.Keys.Stored512[:32]},
		{"512b", u.Keys.Stored512[32:]},
	} {
		mac := hmac.New(sha256.New, seed[:])
		mac.Write([]byte(part.what))
		mac.Write([]byte{0})
		mac.Write([]byte(name))
		copy(part.into, mac.Sum(nil))
	}
	return u
}
