//go:build !nextlevel

package command

// nextLevels is 1 with the build tag nextlevel, which simulates the next feature level for tests of upgrades.
const nextLevels = 0
