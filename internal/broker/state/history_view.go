package state

import "github.com/oncemq/oncemq/internal/broker/command"

// HistoryInfo describes the history of an address.
type HistoryInfo struct {
	// Name is that of the address, which may have been deleted.
	Name string
	// Incarnation is that of the history. It is 0 while there are no records.
	Incarnation command.Incarnation
	// Retention, in ms, is 0 if history is off. MaxBytes is 0 if there is no limit.
	Retention, MaxBytes uint64
	// Bytes is the size of the records' messages.
	Records, Bytes uint64
	// Oldest is when the message of the oldest record left, in ms since 1970.
	Oldest int64
	// CompleteSince is a time in ms since 1970. Every message that left then or later has a record. It is 0 if no
	// message lacks one, and means nothing while history is off. There may be older records.
	CompleteSince int64
	// Restored is when the cluster was last restored, recovered by force or promoted, in ms since 1970, or 0. Messages
	// that left shortly before may lack a record, whatever CompleteSince says.
	Restored int64
	// First is the position of the oldest record, and Next the one that the next record will get.
	First, Next uint64
}

// History describes the history of the address with that name. Neither has to exist.
func (v *View) History(name string) HistoryInfo {
	return v.historyWith(name, new(v.policies.rulesFor(name)))
}

// historyWith is History for an address with the rules r.
func (v *View) historyWith(name string, r *rules) HistoryInfo {
	if h := v.addresses.histories.byOrigin[name]; h != nil {
		return v.describeHistory(h)
	}
	info := HistoryInfo{Name: name, Retention: r.history, MaxBytes: r.historyBytes}
	if r.history != 0 {
		info.CompleteSince, info.Restored = v.completeSince(name), v.restored()
	}
	return info
}

func (v *View) completeSince(name string) int64 {
	if end := v.addresses.gapEnd(name); end != 0 {
		return v.cluster.wall.fromSteady(end)
	}
	return 0
}

func (v *View) restored() int64 {
	if at := v.cluster.restored; at != 0 {
		return v.cluster.wall.fromSteady(at)
	}
	return 0
}

// Histories describes up to limit histories that have records, sorted by the names of their addresses. It starts after
// the given name.
func (v *View) Histories(after string, limit int) (page []HistoryInfo) {
	for h := range v.addresses.histories.order.Seek(func(h *history) bool { return h.origin > after }) {
		if len(page) == limit {
			break
		}
		page = append(page, v.describeHistory(h))
	}
	return page
}

func (v *View) describeHistory(h *history) HistoryInfo {
	a := h.address
	r := v.policies.rulesOf(a)
	return HistoryInfo{
		Name: h.origin, Incarnation: a.inc, Retention: r.history, MaxBytes: r.historyBytes,
		Records: a.depth, Bytes: a.bytes, Oldest: h.oldest, First: h.first, Next: a.nextSeq[0],
		CompleteSince: v.completeSince(h.origin), Restored: v.restored(),
	}
}

// HistoryTotals describes all histories together.
type HistoryTotals struct {
	// Disk estimates their disk space in bytes. Memory is in bytes of state, and is not part of CapacityInfo.Used.
	Disk, Memory uint64
	// ShedForMemory and ShedForDisk count the records that were ever dropped early because of a shortage.
	ShedForMemory, ShedForDisk uint64
}

// HistoryTotals returns the sums over all histories.
func (v *View) HistoryTotals() HistoryTotals {
	s := &v.history.shedding
	return HistoryTotals{
		Disk: v.history.bytes, Memory: v.history.memory(), ShedForMemory: s.forMemory, ShedForDisk: s.forDisk,
	}
}
