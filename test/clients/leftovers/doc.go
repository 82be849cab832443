// Package leftovers checks that the clients which take transaction tokens or open sessions leave nothing in the broker
// when they close, and that an operator can remove what they leave when they crash.
package leftovers
