package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/transport/throttle"
)

// Source provides the files of a checkpoint. [datadir.Checkpoint] implements it.
type Source interface {
	// Open opens a file for reading at offset. Files are numbered from 1, in the order of the manifest.
	Open(file uint64, offset int64) (io.ReadCloser, error)
}

// writer encodes a stream.
type writer struct {
	ctx    context.Context
	w      io.Writer
	id     [16]byte
	blocks uint64
	hash   *xxhash.Digest
	buf    []byte // space for one block

	throttle throttle.Limiter
}

// Write writes the checkpoint that m describes as a backup with the creation time made. rate limits the bytes
// per second, and 0 means no limit. After an error, every reader rejects the stream as truncated.
func Write(ctx context.Context, w io.Writer, m *datadir.Manifest, from Source, made time.Time, rate int64) error {
	s := &writer{
		ctx: ctx, w: w, id: m.ID, hash: xxhash.New(), buf: make([]byte, blockHead+dataBytes),
		throttle: throttle.New(float64(rate)),
	}
	info := Info{ID: m.ID, Made: made}
	if err := s.write(info.header()); err != nil {
		return err
	}
	if err := s.block(blockManifest, m.Encode()); err != nil {
		return err
	}
	for i := range m.Files {
		if err := s.file(from, uint64(i)+1, &m.Files[i]); err != nil {
			return err
		}
	}
	le := binary.LittleEndian
	return s.block(blockEnd, le.AppendUint64(le.AppendUint64(nil, s.blocks), s.hash.Sum64()))
}

// file writes one file and its checksum.
func (s *writer) file(from Source, number uint64, want *datadir.CheckpointFile) error {
	f, err := from.Open(number, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	sum, left := xxhash.New(), want.Bytes
	for left > 0 {
		n, err := io.ReadFull(f, s.buf[blockHead:blockHead+min(dataBytes, left)])
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return fmt.Errorf("reading %s: %w", want.Name, err)
		}
		if err != nil {
			return fmt.Errorf("reading %s: %d bytes of %d are missing", want.Name, left-int64(n), want.Bytes)
		}
		_, _ = sum.Write(s.buf[blockHead : blockHead+n])
		seal(s.buf[:blockHead+n], blockData, s.id, s.blocks)
		if err := s.write(s.buf[:blockHead+n]); err != nil {
			return err
		}
		s.blocks++
		left -= int64(n)
	}
	return s.block(blockFileEnd, binary.LittleEndian.AppendUint64(nil, sum.Sum64()))
}

// block writes a block of any kind except blockData.
func (s *writer) block(kind byte, data []byte) error {
	b := append(make([]byte, blockHead, blockHead+len(data)), data...)
	seal(b, kind, s.id, s.blocks)
	s.blocks++
	return s.write(b)
}

// write writes bytes of the stream, and then waits as the rate limit requires.
func (s *writer) write(b []byte) error {
	_, _ = s.hash.Write(b)
	if _, err := s.w.Write(b); err != nil {
		return errors.Join(err, s.ctx.Err())
	}
	return s.throttle.Wait(s.ctx, len(b))
}
