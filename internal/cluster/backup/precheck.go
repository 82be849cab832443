package backup

import (
	"errors"
	"fmt"
	"os"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// precheck is the target for a backup that is being created. It checks the files' contents as [Verify] does,
// because the stream's own checksums also match bytes that were already corrupt on the node's disk. If it has
// no space for its temporary copies, it gives up and sets Info.Unchecked, because an unchecked backup is better
// than none.
type precheck struct {
	parent      string // where to create the temporary directory
	keepFree    uint64 // how many bytes must stay free on parent's disk
	destination string // the directory of the backup's file, which may be on the same disk; empty for a stream

	info *Info
	v    *verifier // nil if it has given up
}

func (p *precheck) begin(info *Info) error {
	p.info = info
	need := p.keepFree
	if p.destination != "" {
		need += uint64(info.Manifest.Bytes()) + uint64(info.Manifest.Bytes())/1000
		if free, known := fsys.FreeBytes(p.destination); known && free < need {
			return fmt.Errorf("the backup needs %d bytes, including %d to keep free, and %s has %d; "+
				"name a file on another disk, or use - and redirect the output", need, p.keepFree, p.destination, free)
		}
	}
	free, known := fsys.FreeBytes(p.parent)
	if scratch := scratchBytes(&info.Manifest); known && free < need+scratch {
		info.Unchecked = fmt.Errorf("%s has no space for %d bytes of temporary files", p.parent, scratch)
		return nil
	}
	dir, err := os.MkdirTemp(p.parent, ".oncemq-verify-")
	if err != nil {
		info.Unchecked = err
		return nil
	}
	p.v = &verifier{dir: dir}
	return p.v.begin(info)
}

// scratchBytes is an upper limit for what a verifier keeps on disk at one time.
func scratchBytes(m *datadir.Manifest) uint64 {
	var tables, largestValues int64
	for _, f := range m.Files {
		if kv.IsValueFile(f.Name) {
			largestValues = max(largestValues, f.Bytes)
		} else {
			tables += f.Bytes
		}
	}
	return uint64(tables + largestValues)
}

// Write implements target.
func (p *precheck) Write(b []byte) error {
	if p.v == nil {
		return nil
	}
	return p.classify(p.v.Write(b))
}

// Done implements target.
func (p *precheck) Done(sum uint64) error {
	if p.v == nil {
		return nil
	}
	return p.classify(p.v.Done(sum))
}

// classify returns err if it shows corruption. On any other error, such as a newer node's format, it gives up
// the check and returns nil.
func (p *precheck) classify(err error) error {
	switch {
	case err == nil:
	case errors.Is(err, ErrCorrupt) && !errors.Is(err, storage.ErrVersion):
		return fmt.Errorf("%w; this node's data is corrupt, so create the backup on another node", err)
	default:
		p.info.Unchecked = err
		p.close()
	}
	return nil
}

// close removes the temporary files.
func (p *precheck) close() {
	if p.v != nil {
		p.v.close()
		p.v = nil
	}
}
