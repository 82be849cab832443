// Package fsys is the file system as the storage packages see it. It provides the interface [FS], and operations that
// survive a power loss, such as [ReplaceFile] and [MakeDirs].
//
// FS is Pebble's interface, so that one simulated disk can hold both the log and the state.
package fsys
