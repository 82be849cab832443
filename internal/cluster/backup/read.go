package backup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// target receives the files of a stream, in the order of the manifest. Each block has been verified when it is
// passed on, but the backup as a whole is valid only once read has returned nil.
type target interface {
	// begin is called once, before the other methods.
	begin(info *Info) error
	// Write receives the next bytes of the current file. It may modify b, but must not keep it.
	Write(b []byte) error
	// Done ends the current file, whose xxHash64 is sum.
	Done(sum uint64) error
}

// reader decodes and verifies a stream.
type reader struct {
	r      io.Reader
	info   Info
	blocks uint64
	hash   *xxhash.Digest
	buf    []byte
}

func newReader(r io.Reader) *reader {
	return &reader{r: r, hash: xxhash.New(), buf: make([]byte, blockHead+dataBytes)}
}

// read reads a whole stream and passes its files to t. It returns ErrCorrupt, ErrVersion, or an error of r or
// t.
func read(r io.Reader, t target) (Info, error) {
	s := newReader(r)
	err := s.begin()
	if err == nil {
		err = t.begin(&s.info)
	}
	for i := 0; err == nil && i < len(s.info.Manifest.Files); i++ {
		err = s.file(&s.info.Manifest.Files[i], t)
	}
	if err == nil {
		err = s.end()
	}
	return s.info, err
}

// begin reads the header and the manifest.
func (s *reader) begin() error {
	head := make([]byte, headerBytes)
	if err := s.fill(head); err != nil {
		return err
	}
	_, _ = s.hash.Write(head)
	var err error
	if s.info, err = decodeHeader(head); err != nil {
		return err
	}
	s.info.Bytes = headerBytes
	data, err := s.block(blockManifest)
	if err != nil {
		return err
	}
	m, err := datadir.DecodeManifest(data)
	if errors.Is(err, storage.ErrVersion) {
		return fmt.Errorf("%w: %w", ErrVersion, err)
	}
	if err != nil || m.ID != s.info.ID {
		return s.corrupt("its manifest is invalid")
	}
	s.info.Manifest = m
	return nil
}

// file reads one file and its checksum.
func (s *reader) file(want *datadir.CheckpointFile, t target) error {
	sum := xxhash.New()
	for left := want.Bytes; left > 0; {
		data, err := s.block(blockData)
		if err != nil {
			return err
		}
		if int64(len(data)) > left || len(data) == 0 {
			return s.corrupt(fmt.Sprintf("%d bytes where %s has %d left", len(data), want.Name, left))
		}
		left -= int64(len(data))
		_, _ = sum.Write(data)
		if err := t.Write(data); err != nil {
			return err
		}
	}
	data, err := s.block(blockFileEnd)
	if err != nil {
		return err
	}
	if len(data) != 8 || binary.LittleEndian.Uint64(data) != sum.Sum64() {
		return s.corrupt("the checksum of " + want.Name + " is wrong")
	}
	return t.Done(sum.Sum64())
}

// end reads the last block, and checks that nothing follows it.
func (s *reader) end() error {
	sum, blocks := s.hash.Sum64(), s.blocks
	data, err := s.block(blockEnd)
	if err != nil {
		return err
	}
	if len(data) != 16 || binary.LittleEndian.Uint64(data) != blocks || binary.LittleEndian.Uint64(data[8:]) != sum {
		return s.corrupt("the overall checksum is wrong")
	}
	switch n, err := io.ReadFull(s.r, s.buf[:1]); {
	case n > 0:
		return s.corrupt("there is data after its end")
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("reading the backup: %w", err)
	}
	return nil
}

// block reads the next block, which must be of the given kind. The data is valid until the next call.
func (s *reader) block(kind byte) ([]byte, error) {
	if err := s.fill(s.buf[:blockHead]); err != nil {
		return nil, err
	}
	le := binary.LittleEndian
	n := int64(le.Uint32(s.buf[4:]))
	if s.buf[8] != kind || n > int64(limit(kind)) {
		return nil, s.corrupt(fmt.Sprintf("a block of kind %d with %d bytes, where kind %d was expected",
			s.buf[8], n, kind))
	}
	b := s.buf[:blockHead]
	if need := blockHead + int(n); need <= len(s.buf) {
		b = s.buf[:need]
		if err := s.fill(b[blockHead:]); err != nil {
			return nil, err
		}
	} else { // a large manifest; allocate only for the bytes that really arrive
		rest, err := io.ReadAll(io.LimitReader(s.r, n))
		if err != nil {
			return nil, fmt.Errorf("reading the backup: %w", err)
		}
		if int64(len(rest)) < n {
			return nil, s.corrupt("it ends here")
		}
		b = append(b[:blockHead:blockHead], rest...)
	}
	if le.Uint32(b) != crc32.Update(salt(s.info.ID, s.blocks), castagnoli, b[4:]) {
		return nil, s.corrupt("the checksum of a block is wrong")
	}
	_, _ = s.hash.Write(b)
	s.blocks++
	s.info.Bytes += int64(len(b))
	return b[blockHead:], nil
}

// fill reads exactly len(b) bytes.
func (s *reader) fill(b []byte) error {
	_, err := io.ReadFull(s.r, b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return s.corrupt("it ends here")
	}
	if err != nil {
		return fmt.Errorf("reading the backup: %w", err)
	}
	return nil
}

// corrupt returns an ErrCorrupt that names the problem and the current position.
func (s *reader) corrupt(what string) error {
	return fmt.Errorf("%w: after byte %d, block %d: %s", ErrCorrupt, s.info.Bytes, s.blocks, what)
}
