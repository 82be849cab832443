package auth

import "crypto/md5" //nolint:gosec // Open MQ's protocol prescribes it

// DigestKey returns the key that Open MQ's digest login needs for a password. It is unsalted, and is as good as
// the password for that login.
func DigestKey(name string, p Password) [16]byte {
	return md5.Sum([]byte(name + ":" + string(p))) //nolint:gosec // see above
}
