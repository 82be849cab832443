package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
)

// corruptionErrnos are the system errors that indicate lost or misplaced data.
var corruptionErrnos = []syscall.Errno{
	syscall.EIO, syscall.ENOENT, syscall.ENOTDIR, syscall.EISDIR, syscall.EBADMSG, syscall.EILSEQ,
	syscall.EINVAL, // a corrupt offset
	linuxENODATA, linuxEUCLEAN,
}

// Linux reports a medium error as ENODATA, and corrupt metadata as EUCLEAN. Other systems lack these names.
const (
	linuxENODATA = syscall.Errno(61)
	linuxEUCLEAN = syscall.Errno(117)
)

// Unreadable returns an ErrUnreadable if err comes from a system call and has a cause unrelated to the data,
// such as a lack of descriptors, memory or permission, or a lost file server. Otherwise it returns nil.
func Unreadable(err error) error {
	errno, ok := errors.AsType[syscall.Errno](err)
	if !ok || slices.Contains(corruptionErrnos, errno) {
		return nil
	}
	var cause error = errno
	if call, ok := errors.AsType[*fs.PathError](err); ok {
		cause = call
	}
	return fmt.Errorf("%w: %w; this is no sign of corruption: remove the cause and try again", ErrUnreadable, cause)
}

// ReadError classifies a failed read of a file as ErrUnreadable or, failing that, as ErrCorrupt.
func ReadError(path string, err error) error {
	if unreadable := Unreadable(err); unreadable != nil {
		return unreadable
	}
	return fmt.Errorf("%w: reading %s: %w", ErrCorrupt, path, err)
}
