package compact

import "slices"

// Places is the number of places in a block. Counts and Schedule each describe one block.
const Places = 64

// Counts holds a number for each place, in as many bits as the largest has needed. Element i has bit i of all of them.
type Counts []uint64

// Get returns the number at a place.
func (c Counts) Get(place int) (n uint32) {
	for i, plane := range c {
		n |= uint32(plane>>place&1) << i
	}
	return n
}

// Set changes the number at a place.
func (c *Counts) Set(place int, n uint32) {
	for n>>len(*c) != 0 {
		*c = append(*c, 0)
	}
	for i, plane := range *c {
		(*c)[i] = plane&^(1<<place) | uint64(n>>i&1)<<place
	}
}

// Event is a time, in any unit, for one place or for Rest.
type Event struct {
	At    uint64
	Place int
}

// Rest is the place of an event that stands for all those that a Schedule had no room for. None of them is earlier.
const Rest = Places

// scheduleSize is how many events a Schedule holds, including Rest.
const scheduleSize = 9

// Schedule lists the earliest events of a block in order of time. It has a fixed size and no pointers.
type Schedule struct {
	at    [scheduleSize]uint64
	place [scheduleSize]uint8
	count uint8
}

// First returns the earliest event. ok is false if there is none.
func (s *Schedule) First() (e Event, ok bool) { return Event{s.at[0], int(s.place[0])}, s.count > 0 }

// Pop removes the earliest event and returns it. The schedule must not be empty. If that event is Rest, the schedule is
// now empty, and the caller must add the remaining events again.
func (s *Schedule) Pop() Event {
	e, _ := s.First()
	s.remove(0)
	return e
}

// Add adds an event, in place of any other that is listed for its place.
func (s *Schedule) Add(e Event) {
	if old := slices.Index(s.place[:s.count], uint8(e.Place)); old >= 0 {
		s.remove(old)
	}
	i := s.count
	for i > 0 && s.at[i-1] > e.At {
		i--
	}
	if i > 0 && s.place[i-1] == Rest {
		return
	}
	copy(s.at[i+1:], s.at[i:])
	copy(s.place[i+1:], s.place[i:])
	s.at[i], s.place[i] = e.At, uint8(e.Place)
	s.count = min(s.count+1, scheduleSize)
	s.place[scheduleSize-1] = Rest
}

func (s *Schedule) remove(i int) {
	copy(s.at[i:], s.at[i+1:])
	copy(s.place[i:], s.place[i+1:])
	s.count--
}
