// Package apt holds the script through which the set-up installs Debian packages, and its test.
package apt
