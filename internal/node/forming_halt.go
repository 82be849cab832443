package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// loadHalt returns the record that saveHalt has stored, or the zero value if there is none.
func loadHalt(data string) (halt forming.Halt, err error) {
	file := filepath.Join(data, haltMarker)
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return halt, nil
	}
	if err != nil {
		return halt, err
	}
	if json.Unmarshal(text, &halt) != nil || halt.Cluster == "" || len(halt.Winners) == 0 {
		return halt, fmt.Errorf("%s is unreadable, and may say that this node belongs to another cluster than its peers; "+
			"start the other members first, and then delete the file", file)
	}
	return halt, nil
}

// saveHalt durably records whether the node has halted, if the last round has changed that.
func (f *formation) saveHalt() (err error) {
	f.mu.Lock()
	halt := f.machine.Halt()
	f.mu.Unlock()
	file := filepath.Join(f.cfg.Data, haltMarker)
	switch {
	case halt.Equal(f.halt):
		return nil
	case len(halt.Winners) == 0:
		err = errors.Join(os.RemoveAll(file), certs.SyncDir(f.cfg.Data))
	default:
		text, _ := json.Marshal(halt) // never fails
		err = certs.WriteFile(file, text)
	}
	if err == nil {
		f.halt = halt
	}
	return err
}
