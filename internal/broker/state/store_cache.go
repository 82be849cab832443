package state

import "github.com/oncemq/oncemq/internal/broker/state/slab"

// The cache consists of the records that are in memory, or resident, although no link holds them. A chunk is a block of
// 64 consecutive sequence numbers. c and mi are the slab indexes of a chunk and of a message.

// frame lists the resident messages of a chunk.
type frame struct {
	message      [chunkSize]uint32 // slab indexes, or 0
	chunk        uint32
	older, newer uint32 // its neighbours in frameList
	listed       bool
	cold         bool // it is to be paged out even if the cache has room
}

// frameList is an LRU list of the frames that may have records to page out.
type frameList struct {
	oldest, newest uint32
	count          int
}

func (fl *frameList) add(frames *slab.Slab[frame], i uint32) {
	f := frames.At(i)
	f.older, f.newer = fl.newest, 0
	f.listed, f.cold = true, false
	if fl.newest != 0 {
		frames.At(fl.newest).newer = i
	} else {
		fl.oldest = i
	}
	fl.newest = i
	fl.count++
}

// makeCold moves a frame to the old end of the list.
func (fl *frameList) makeCold(frames *slab.Slab[frame], i uint32) {
	fl.remove(frames, i)
	f := frames.At(i)
	f.older, f.newer = 0, fl.oldest
	f.listed, f.cold = true, true
	if fl.oldest != 0 {
		frames.At(fl.oldest).older = i
	} else {
		fl.newest = i
	}
	fl.oldest = i
	fl.count++
}

// remove takes a frame out of the list, if it is there.
func (fl *frameList) remove(frames *slab.Slab[frame], i uint32) {
	f := frames.At(i)
	if !f.listed {
		return
	}
	f.listed = false
	if f.older != 0 {
		frames.At(f.older).newer = f.newer
	} else {
		fl.oldest = f.newer
	}
	if f.newer != 0 {
		frames.At(f.newer).older = f.older
	} else {
		fl.newest = f.older
	}
	fl.count--
}

// touch makes a chunk's resident records the last to be paged out. It must be called when one of them enters the cache.
func (st *messageStore) touch(c uint32) {
	if i := st.chunks.At(c).frame; i != 0 && i != st.cache.newest {
		st.cache.remove(&st.frames, i)
		st.cache.add(&st.frames, i)
	}
}

// placeMessage allocates the record of a message that is new or being paged in, and returns its slab index.
func (st *messageStore) placeMessage(c uint32, seq uint64, size uint32) uint32 {
	ch := st.chunks.At(c)
	if ch.frame == 0 {
		ch.frame = st.frames.Alloc()
		st.frames.At(ch.frame).chunk = c
	}
	mi := st.messages.Alloc()
	*st.messages.At(mi) = message{seq: seq, address: ch.address, size: size, chunk: c}
	st.frames.At(ch.frame).message[placeOf(seq)] = mi
	st.touch(c)
	return mi
}

// releaseMessage undoes placeMessage. The chunk must already show that the message is gone or paged out.
func (st *messageStore) releaseMessage(ch *chunk, mi uint32) {
	st.frames.At(ch.frame).message[placeOf(st.messages.At(mi).seq)] = 0
	st.messages.Release(mi)
	if st.lastCreated == mi {
		st.lastCreated = 0
	}
	if ch.present == ch.paged {
		st.cache.remove(&st.frames, ch.frame)
		st.frames.Release(ch.frame)
		ch.frame = 0
	}
}
