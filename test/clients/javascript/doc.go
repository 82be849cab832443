// Package javascript tests the npm package: by itself, beside the other clients, under kills, and as it is installed.
package javascript
