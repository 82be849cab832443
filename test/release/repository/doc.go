// Package repository checks the rules for the source tree: who may import whom, the size of files, doc comments, and
// that the design pages name only what exists. Its tests run in the root of the checkout.
package repository
