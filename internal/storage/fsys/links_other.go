//go:build !unix

package fsys

import "io/fs"

func systemLinks(fs.FileInfo) uint64 { return 0 }
