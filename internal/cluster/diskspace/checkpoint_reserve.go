package diskspace

import "github.com/oncemq/oncemq/internal/broker/command"

// A full node that has fallen behind frees its disk by installing a checkpoint, which it has to fetch first. By then,
// its log or another program may have taken every free byte. So the checkpoint has a reserve file of its own, which
// nothing else may use, and which never counts as available.

// emptyCheckpointReserve is the size, in bytes, of the file while a fetch has its space. The file remains, so that the
// next start knows that the space is the reserve's.
const emptyCheckpointReserve = 4 << 10

// BeforeFetch releases the checkpoint's reserve, if a checkpoint of the given bytes may need it and would then fit.
// The space stays the fetch's until [Meter.FetchFailed], or until the next start has installed the checkpoint.
func (m *Meter) BeforeFetch(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.checkpointReserve == nil || !m.checkpointReserve.Held() || m.fetching {
		return
	}
	_, free := m.config.Dir.DiskBytes()
	size := m.config.Plan.checkpointReserve()
	if left := int64(free) - bytes; left < -size || left > size {
		return
	}
	m.fetching = true
	m.logFailure(m.checkpointReserve.Release())
	m.setAsideForCheckpoint(emptyCheckpointReserve)
}

// FetchFailed takes back the space that [Meter.BeforeFetch] has released, if any.
func (m *Meter) FetchFailed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.fetching {
		m.fetching = false
		m.setAsideForCheckpoint(m.config.Plan.checkpointReserve())
	}
}

// holdCheckpointReserve creates or refills the reserve. A full disk gets no new one, because its last bytes may be
// needed for a purge.
func (m *Meter) holdCheckpointReserve() {
	if m.checkpointReserve == nil || !m.started || m.fetching {
		return
	}
	if m.checkpointReserve.Held() || m.level < command.CapacityFull {
		m.setAsideForCheckpoint(m.config.Plan.checkpointReserve())
	}
}

// setAsideForCheckpoint makes the file hold size bytes, or nearly as many as are free.
func (m *Meter) setAsideForCheckpoint(size int64) {
	for ; size >= emptyCheckpointReserve; size -= size / 8 {
		if m.checkpointReserve.Hold(size) == nil {
			m.logFailure(m.checkpointReserve.SyncName())
			return
		}
	}
}
