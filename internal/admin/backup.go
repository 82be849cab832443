package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"
)

// Backups makes backups of the node's state. Its methods are safe for concurrent use.
type Backups interface {
	// Backup takes a consistent cut of the state. Unless stale is set it holds all that was acknowledged before the call, anywhere.
	Backup(ctx context.Context, stale bool) (Backup, error)
}

// Backup is one cut, which takes room on the node's disk until it is closed.
type Backup interface {
	// WriteTo writes the stream at no more than rate bytes a second, 0: without a limit.
	WriteTo(ctx context.Context, w io.Writer, rate int64) error
	Close() error
}

const (
	// backupTimeout bounds the taking of a cut: a barrier, and flushing what is in memory.
	backupTimeout = 2 * time.Minute
	// backupPatience is how long who gets a backup may take nothing of it.
	backupPatience = time.Minute
)

func (a *api) backup(w http.ResponseWriter, r *http.Request) {
	rate, err := strconv.ParseInt(r.FormValue("rate"), 10, 64)
	if r.FormValue("rate") == "" {
		rate, err = 0, nil
	}
	if err != nil || rate < 0 {
		writeError(w, http.StatusBadRequest,
			fmt.Errorf("rate %q: want bytes per second, or 0 for no limit", r.FormValue("rate")))
		return
	}
	if !a.backingUp.TryLock() {
		writeError(w, http.StatusConflict, errors.New(
			"a backup of this node is already running; wait for it, or use another node"))
		return
	}
	defer a.backingUp.Unlock()
	ctx, cancel := context.WithTimeout(r.Context(), backupTimeout)
	defer cancel()
	cut, err := a.Backups.Backup(ctx, r.FormValue("stale") == "true")
	if err != nil {
		writeError(w, http.StatusServiceUnavailable, fmt.Errorf(
			"cannot back up this node: %w; retry, here or on another node", err))
		return
	}
	defer cut.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	out := &patient{w: w, control: http.NewResponseController(w)}
	if err := cut.WriteTo(r.Context(), out, rate); err != nil {
		panic(http.ErrAbortHandler) // too late for an error: whoever reads sees that it breaks off
	}
	a.Process.BackedUp()
}

// patient gives each write its time.
type patient struct {
	w       io.Writer
	control *http.ResponseController
}

// Write implements io.Writer.
func (p *patient) Write(b []byte) (int, error) {
	if err := p.control.SetWriteDeadline(time.Now().Add(backupPatience)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return p.w.Write(b)
}

// OpenBackup has the node make a backup, and returns its stream, which the caller closes.
func (c Client) OpenBackup(ctx context.Context, rate int64, stale bool) (io.ReadCloser, error) {
	if c.Timeout != 0 {
		c.Timeout += backupTimeout
	}
	if c.Timeout != 0 && rate > 0 {
		const largestWrite = 4 << 20 // the node pauses after each write to keep to the rate
		c.Timeout += time.Duration(largestWrite/rate) * time.Second
	}
	resp, err := c.Open(ctx, http.MethodGet, fmt.Sprintf("/api/v1/backup?rate=%d&stale=%t", rate, stale), nil)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}
