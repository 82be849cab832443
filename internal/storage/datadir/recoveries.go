package datadir

import (
	"fmt"
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// recoveriesName is the file that counts how often the node has recently recovered from corruption. A node
// whose disk keeps failing uses the count to wait longer each time.
const recoveriesName = "RECOVERIES"

// recoveryWindow is how long after the last recovery the count returns to 0.
const recoveryWindow = 10 * time.Minute

// Recoveries returns the length of the current series of recoveries, in which each followed the previous within
// recoveryWindow. It is 0 if the last one was longer than that before nowMillis (ms since 1970). An unreadable
// file counts as 0, because the number only determines how long the node pauses.
func (d *Dir) Recoveries(nowMillis int64) int {
	lines, found, ok, err := d.readCheckedLines(recoveriesName)
	if err != nil || !found || !ok || len(lines) != 1 {
		return 0
	}
	var n int
	var at int64
	if _, err := fmt.Sscanf(lines[0], "recoveries %d until %d", &n, &at); err != nil || n < 0 {
		return 0
	}
	if since := nowMillis - at; since < 0 || since > recoveryWindow.Milliseconds() {
		return 0
	}
	return n
}

// NoteRecovery adds one to the count of Recoveries. Its only error is ErrDisk.
func (d *Dir) NoteRecovery(nowMillis int64) error {
	n := d.Recoveries(nowMillis) + 1
	line := "recoveries " + strconv.Itoa(n) + " until " + strconv.FormatInt(nowMillis, 10) + "\n"
	return fsys.ReplaceFile(d.fs, d.path, recoveriesName, appendChecksumLine([]byte(line)))
}
