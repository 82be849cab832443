package wal

import "github.com/oncemq/oncemq/internal/storage/fsys"

// window reads a file from front to back through one buffer.
type window struct {
	file  fsys.File
	size  int64 // file size, rounded up to whole blocks; set by the first call of at
	buf   []byte
	start int64 // file offset of buf[0]
	n     int64 // number of valid bytes in buf
}

// windowBytes is the size of one read.
const windowBytes = 1 << 20

// at returns the n bytes at offset, which are valid until the next call. Bytes beyond the end of the file read
// as zeros. at may allocate n bytes, so the caller must check an untrusted n against the file size.
func (w *window) at(offset, n int64) ([]byte, error) {
	if w.n == 0 && w.size == 0 {
		info, err := w.file.Stat()
		if err != nil {
			return nil, err
		}
		w.size = roundUp(info.Size())
	}
	if offset < w.start || offset+n > w.start+w.n {
		want := max(n, min(windowBytes, w.size-offset))
		if int64(len(w.buf)) < want {
			w.buf = make([]byte, want)
		}
		w.start, w.n = offset, want
		if _, err := fsys.ReadFull(w.file, w.buf[:want], offset); err != nil {
			// The error may come from the read-ahead, so retry with only the requested bytes.
			w.n = n
			if _, err := fsys.ReadFull(w.file, w.buf[:n], offset); err != nil {
				w.n = 0
				return nil, err
			}
		}
	}
	return w.buf[offset-w.start:][:n], nil
}

// batch reads the batch, the data of one append, at offset in segment seq. body holds its records, and is nil
// unless the whole batch is intact. h.records is above 0 if at least the header is intact. err is only for
// failed reads, not for bad checksums.
func (w *window) batch(seq uint64, salt uint32, offset int64) (h batchHeader, body []byte, err error) {
	b, err := w.at(offset, batchHeaderBytes)
	if err != nil {
		return batchHeader{}, nil, err
	}
	if !h.decode(b, seq, salt) || h.records == 0 {
		return batchHeader{}, nil, nil
	}
	if offset+batchHeaderBytes+int64(h.length) > w.size {
		return h, nil, nil
	}
	b, err = w.at(offset, batchHeaderBytes+int64(h.length))
	if err != nil {
		return h, nil, err
	}
	if body = b[batchHeaderBytes:]; !h.decodeRecords(body, salt, nil) {
		body = nil
	}
	return h, body, nil
}
