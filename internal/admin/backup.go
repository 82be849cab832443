package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// Backups takes backups of the node's state. Its methods are safe for concurrent use.
type Backups interface {
	// Backup takes a consistent snapshot of the state. Unless stale is set, the snapshot contains everything
	// that any node had acknowledged before the call.
	Backup(ctx context.Context, stale bool) (Backup, error)
}

// Backup is a snapshot, which occupies disk space on the node until it is closed.
type Backup interface {
	// WriteTo writes the backup at no more than rate bytes per second. A rate of 0 means no limit.
	WriteTo(ctx context.Context, w io.Writer, rate int64) error
	Close() error
}

// streamWriteTimeout is how long the client of a streamed response may read nothing.
const streamWriteTimeout = time.Minute

func (a *api) backup(w http.ResponseWriter, r *http.Request) error {
	rate, err := strconv.ParseInt(r.FormValue("rate"), 10, 64)
	if r.FormValue("rate") == "" {
		rate, err = 0, nil
	}
	if err != nil || rate < 0 {
		return badRequest(fmt.Errorf("rate %q: want bytes per second, or 0 for no limit", r.FormValue("rate")))
	}
	if !a.backupMu.TryLock() {
		return withStatus(http.StatusConflict, errors.New(
			"a backup of this node is already running; wait for it, or use another node"))
	}
	defer a.backupMu.Unlock()
	ctx, cancel := context.WithTimeout(r.Context(), adminapi.BackupTimeout)
	defer cancel()
	snapshot, err := a.Backups.Backup(ctx, r.FormValue("stale") == "true")
	if err != nil {
		return unavailable(fmt.Errorf(
			"cannot back up this node: %w; retry, here or on another node", err))
	}
	defer func() { _ = snapshot.Close() }()
	w.Header().Set("Content-Type", "application/octet-stream")
	out := &deadlineWriter{w: w, control: http.NewResponseController(w)}
	if err := snapshot.WriteTo(r.Context(), out, rate); err != nil {
		panic(http.ErrAbortHandler) // the status has been sent, so only a broken stream can signal the error
	}
	a.Process.BackedUp(a.now())
	return nil
}

// recordBackup takes the client's word, because a node cannot know what became of the stream that it sent.
func (a *api) recordBackup(w http.ResponseWriter, r *http.Request) error {
	var good adminapi.GoodBackup
	err := bodyOf(r, &good)
	c := &command.BackupRecord{Timeline: uint64(good.Timeline), Created: good.Created.UnixMilli()}
	id, badID := hex.DecodeString(good.Cluster)
	if err != nil || badID != nil || len(id) != len(c.Cluster) {
		return badRequest(errors.New(
			`want {"cluster": ID, "timeline": N, "created": TIME}, as from "oncemq backup verify -o json"`))
	}
	copy(c.Cluster[:], id)
	eff, err := a.Node.Request(r.Context(), c)
	if err := failureOf(eff, err, "retry"); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, good)
}

// deadlineWriter sets a new deadline for each write, so that a long stream fails only if it stalls.
type deadlineWriter struct {
	w       io.Writer
	control *http.ResponseController
}

// Write implements io.Writer.
func (p *deadlineWriter) Write(b []byte) (int, error) {
	if err := p.control.SetWriteDeadline(time.Now().Add(streamWriteTimeout)); err != nil &&
		!errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return p.w.Write(b)
}
