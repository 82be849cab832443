package kv_test

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// BenchmarkApply applies batches that store 64 messages of 1 KiB and delete 64, like the entries of a busy
// queue.
func BenchmarkApply(b *testing.B) {
	d, err := datadir.Open(datadir.Options{Dir: b.TempDir(), Node: 1})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	s, err := d.OpenState(kv.StateOptions{})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	batch := s.NewBatch()

	var key [18]byte
	value := make([]byte, 1024)
	b.ReportAllocs()
	n := uint64(0)
	for i := uint64(1); b.Loop(); i++ {
		for range 64 {
			n++
			batch.Put(fmt.Appendf(key[:0], "\x00\x00%016d", n), value)
			if n > 1000 {
				batch.Delete(fmt.Appendf(key[:0], "\x00\x00%016d", n-1000))
			}
		}
		if err := s.Apply(batch, i); err != nil {
			b.Fatal(err)
		}
	}
}
