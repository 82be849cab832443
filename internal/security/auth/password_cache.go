package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxCached limits the number of users in a PasswordCache.
const maxCached = 10_000

// PasswordCache remembers each user's last correct password, as an HMAC under a key of this process. A
// reconnect with PLAIN then costs one HMAC instead of 50,000 rounds of PBKDF2 [8.4]. The HMAC also covers the
// user's keys, so a change of password invalidates the entry. It is not safe for concurrent use.
type PasswordCache struct {
	key    [32]byte
	hashes map[string][sha256.Size]byte
}

// NewPasswordCache returns an empty cache. key must be random, and used for nothing else.
func NewPasswordCache(key [32]byte) *PasswordCache {
	return &PasswordCache{key: key, hashes: make(map[string][sha256.Size]byte)}
}

// Has reports whether p is cached as the user's password. If not, p may still be correct.
func (c *PasswordCache) Has(u *User, p Password) bool {
	have, ok := c.hashes[u.Name]
	want := c.hash(&u.Keys, p)
	return ok && hmac.Equal(have[:], want[:])
}

// Add records that p is the user's password. If the cache is full, it is cleared first.
func (c *PasswordCache) Add(u *User, p Password) {
	if len(c.hashes) >= maxCached {
		clear(c.hashes)
	}
	c.hashes[u.Name] = c.hash(&u.Keys, p)
}

func (c *PasswordCache) hash(keys *command.ScramKeys, p Password) (sum [sha256.Size]byte) {
	mac := hmac.New(sha256.New, c.key[:])
	enc := command.AppendScramKeys(nil, keys)
	mac.Write(binary.BigEndian.AppendUint32(nil, uint32(len(enc))))
	mac.Write(enc)
	mac.Write([]byte(p))
	mac.Sum(sum[:0])
	return sum
}
