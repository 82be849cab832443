package datadir

import (
	"fmt"
	"strconv"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// levelName is the file that holds the feature level, which is the version of the cluster's replicated
// behaviour. The state holds the level too, but this file lets a binary that does not know the level refuse the
// directory without opening the state (see [7.1] in internal/rules.md).
const levelName = "LEVEL"

// SetLevel atomically and durably stores the state's feature level, and the version of the binary that raised
// it. It does nothing if the level is already stored. Call it before any change made at that level is written
// to the state.
func (d *Dir) SetLevel(level uint32, version string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.level == level && d.levelRead {
		return nil
	}
	if err := fsys.ReplaceFile(d.fs, d.path, levelName, encodeLevel(level, version)); err != nil {
		return err
	}
	d.level, d.levelRead = level, true
	return nil
}

// checkLevel reads the LEVEL file and passes its contents to check, which may be nil. It ignores a missing or
// corrupt file, because the state holds the level too, and the file is rewritten when the state is loaded.
func (d *Dir) checkLevel(check func(level uint32, version string) error) error {
	lines, found, ok, err := d.readCheckedLines(levelName)
	if err != nil || !found || !ok {
		return err
	}
	level, version, ok := decodeLevel(lines)
	if !ok {
		return nil
	}
	d.level, d.levelRead = level, true
	if check == nil {
		return nil
	}
	if err := check(level, version); err != nil {
		return fmt.Errorf("%w: %s: %w; nothing was written", storage.ErrVersion, d.Path(levelName), err)
	}
	return nil
}

func encodeLevel(level uint32, version string) []byte {
	return appendChecksumLine(fmt.Appendf(nil, "level %d\nversion %s\n", level, strconv.Quote(version)))
}

func decodeLevel(lines []string) (level uint32, version string, ok bool) {
	if len(lines) != 2 {
		return 0, "", false
	}
	var quoted string
	if _, err := fmt.Sscanf(lines[0], "level %d", &level); err != nil {
		return 0, "", false
	}
	if _, err := fmt.Sscanf(lines[1], "version %s", &quoted); err != nil {
		return level, "", true
	}
	version, _ = strconv.Unquote(lines[1][len("version "):])
	return level, version, true
}
