package seqnum

import "slices"

// Span is a range of sequence numbers in delivery order, which may cross priorities. To is exclusive.
type Span struct{ From, To uint64 }

// Spans remembers numbers in bounded memory, at the price of including others that lie between them. Its spans are in
// delivery order, and do not touch.
type Spans []Span

// Add includes a span. If there are then more than limit, which must be positive, it joins the last two.
func (s *Spans) Add(x Span, limit int) {
	all := *s
	first, _ := slices.BinarySearchFunc(all, x.From, func(y Span, from uint64) int { return Compare(y.To, from) })
	end := first
	for ; end < len(all) && Compare(all[end].From, x.To) <= 0; end++ {
		x = Span{Earlier(x.From, all[end].From), Later(x.To, all[end].To)}
	}
	all = slices.Replace(all, first, end, x)
	if n := len(all); n > limit {
		all[n-2].To = all[n-1].To
		all = all[:n-1]
	}
	*s = all
}

// Has reports whether a span includes seq.
func (s *Spans) Has(seq uint64) bool {
	at, _ := slices.BinarySearchFunc(*s, seq, func(x Span, seq uint64) int { return Compare(x.To-1, seq) })
	return at < len(*s) && Compare((*s)[at].From, seq) <= 0
}

// DropBefore removes the numbers that are delivered before seq.
func (s *Spans) DropBefore(seq uint64) {
	for i, x := range *s {
		if Compare(x.To, seq) > 0 {
			(*s)[i].From = Later(x.From, seq)
			*s = (*s)[i:]
			return
		}
	}
	*s = nil
}

// Earlier returns the one of two numbers that is delivered first.
func Earlier(a, b uint64) uint64 { return min(Order(a), Order(b)) - Order(0) }

// Later returns the one of two numbers that is delivered last.
func Later(a, b uint64) uint64 { return max(Order(a), Order(b)) - Order(0) }
