package certs

import (
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"
)

// checkInterval is the shortest time between two checks for changed files.
const checkInterval = time.Second

// watched is a value that was loaded from files, and is reloaded when they change. It starts no goroutine, but
// checks the files when it is used. It is safe for concurrent use.
type watched[T any] struct {
	names  []string // paths of the files; unused ones are empty
	load   func() (T, error)
	logger *slog.Logger

	mu       sync.Mutex // guards the fields below
	value    T
	versions []fileVersion
	failed   []fileVersion // the versions whose failure was already logged
	err      error         // that failure
	repeated bool          // a second check has found the same versions
	checked  time.Time
}

// watch loads the first value, and returns the error of load.
func watch[T any](logger *slog.Logger, load func() (T, error), names ...string) (*watched[T], error) {
	w := &watched[T]{names: names, load: load, logger: logger, versions: statAll(names), checked: time.Now()}
	var err error
	w.value, err = load()
	return w, err
}

// current returns the value for the current files, which it checks at most once per checkInterval. If they
// cannot be loaded, it logs that once and returns the previous value.
func (w *watched[T]) current(now time.Time) T {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.checked) < checkInterval {
		return w.value
	}
	w.checked = now
	found := statAll(w.names)
	if same(found, w.versions) || slices.ContainsFunc(found, fileVersion.isPipe) {
		w.failed = nil
		return w.value
	}
	value, err := w.load()
	w.repeated = same(found, w.failed)
	switch {
	case err == nil:
		w.value = value
		w.versions = found
		w.failed = nil
		w.logger.Info("TLS files reloaded", "event", "tls.renewed", "cert", w.names[0])
	case !w.repeated:
		// Perhaps one file was replaced and the other will be in a moment.
		w.failed = found
		w.err = err
		w.logger.Warn("the changed TLS files can't be used; keeping the previous ones", "event", "tls.failed", "error",
			err)
	}
	return w.value
}

// failure returns why the files could not be loaded when they were last checked, or nil.
func (w *watched[T]) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed == nil {
		return nil
	}
	return w.err
}

// lastingFailure is failure, but ignores files that may have been caught while they were written.
func (w *watched[T]) lastingFailure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed == nil || !w.repeated {
		return nil
	}
	return w.err
}

// fileVersion holds the metadata that reveals a change of a file.
type fileVersion struct {
	changed time.Time
	size    int64
	info    os.FileInfo // for os.SameFile; nil if the file is missing
}

func (s fileVersion) same(o fileVersion) bool {
	if s.info == nil || o.info == nil {
		return s.info == nil && o.info == nil
	}
	return s.changed.Equal(o.changed) && s.size == o.size && os.SameFile(s.info, o.info)
}

// isPipe reports whether the file is a named pipe, which yields its contents only once. Reading it again would
// block every handshake.
func (s fileVersion) isPipe() bool { return s.info != nil && s.info.Mode()&os.ModeNamedPipe != 0 }

func same(a, b []fileVersion) bool { return slices.EqualFunc(a, b, fileVersion.same) }

func statAll(names []string) []fileVersion {
	all := make([]fileVersion, len(names))
	for i, name := range names {
		if info, err := os.Stat(name); err == nil {
			all[i] = fileVersion{info.ModTime(), info.Size(), info}
		}
	}
	return all
}
