// Package slab stores large numbers of small values and addresses them by index. If the values contain no pointers,
// the garbage collector sees only a few large blocks, and does not scan them.
package slab

import "math/bits"

// Slab holds values in fixed-size blocks that never move. A block is freed when its last value is released. The
// zero Slab is empty and ready for use.
//
// Index 0 is never allocated, so callers can use it for "none". Which index a value gets depends on earlier
// releases, and so differs between replicas that started at different times. An index must therefore never
// affect replicated state.
type Slab[T any] struct {
	blocks []*block[T] // nil for a freed block
	freed  []uint32    // numbers of the freed blocks
	// open is a stack of the blocks that have unused values. Removal is lazy, so it may also list blocks that have since
	// filled up or been freed. isOpen records which blocks it lists.
	open   []uint32
	isOpen []bool
	spare  *block[T] // the last freed block, kept so that a slab that shrinks and grows again need not allocate
	count  int
}

const (
	blockBits = 9
	blockSize = 1 << blockBits
)

// block is a fixed-size array of values. Unused values are zero.
type block[T any] struct {
	values [blockSize]T
	used   [blockSize / 64]uint64 // one bit for each value
	count  int
}

// At returns the value with index i. The pointer is valid until that value is released.
func (s *Slab[T]) At(i uint32) *T { return &s.blocks[i>>blockBits].values[i&(blockSize-1)] }

// Len returns the number of allocated values.
func (s *Slab[T]) Len() int { return s.count }

// Alloc returns the index of a new zero value.
func (s *Slab[T]) Alloc() uint32 {
	n := s.openBlock()
	b := s.blocks[n]
	s.count++
	b.count++
	for i := range b.used {
		if free := ^b.used[i]; free != 0 {
			at := bits.TrailingZeros64(free)
			b.used[i] |= 1 << at
			return n<<blockBits | uint32(i*64+at)
		}
	}
	panic("slab: a block's count disagrees with its bitmap")
}

// openBlock returns the number of a block with an unused value, and adds a block if there is none.
func (s *Slab[T]) openBlock() uint32 {
	for len(s.open) > 0 {
		n := s.open[len(s.open)-1]
		if b := s.blocks[n]; b != nil && b.count < blockSize {
			return n
		}
		s.open = s.open[:len(s.open)-1]
		s.isOpen[n] = false
	}
	b := s.spare
	s.spare = nil
	if b == nil {
		b = new(block[T])
	}
	var n uint32
	if last := len(s.freed) - 1; last >= 0 {
		n = s.freed[last]
		s.freed = s.freed[:last]
		s.blocks[n] = b
	} else {
		n = uint32(len(s.blocks))
		s.blocks, s.isOpen = append(s.blocks, b), append(s.isOpen, false)
	}
	if n == 0 { // reserve index 0
		b.used[0], b.count = 1, 1
	}
	s.markOpen(n)
	return n
}

func (s *Slab[T]) markOpen(n uint32) {
	if !s.isOpen[n] {
		s.isOpen[n] = true
		s.open = append(s.open, n)
	}
}

// Release frees the value with index i, which must be allocated.
func (s *Slab[T]) Release(i uint32) {
	n, at := i>>blockBits, i&(blockSize-1)
	b := s.blocks[n]
	var zero T
	b.values[at] = zero
	b.used[at/64] &^= 1 << (at % 64)
	b.count--
	s.count--
	if b.count > 0 {
		s.markOpen(n)
		return
	}
	s.blocks[n], s.spare = nil, b
	s.freed = append(s.freed, n)
}
