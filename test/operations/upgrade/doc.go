// Package upgrade tests rolling upgrades under load: from released binaries to the current one, and from that to a
// build with one more feature level.
package upgrade
