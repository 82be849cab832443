package auth

import "crypto/md5" //nolint:gosec // Open MQ's protocol prescribes it

// DigestKey returns what Open MQ's digest login needs to know of a password. It is unsalted, and whoever has it can log
// in that way.
func DigestKey(name string, p Password) [16]byte {
	return md5.Sum([]byte(name + ":" + string(p))) //nolint:gosec // see above
}
