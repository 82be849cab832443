package forward

import (
	"slices"
	"strings"
)

// TopicMark begins the place of a topic. A place is a bridge's short name for an address in a broker, and a message's
// path lists the places that it has left over bridges, separated by commas.
const TopicMark = "t"

// NextPath returns a message's path after the step, which takes it from place.
//
// An operator who sends a message round again has not built a loop, so bridges must take it. Topics stay in the path
// all the same, because their subscribers have had the message.
func (s Step) NextPath(path, place string) string {
	switch s.Rule(Path) {
	case Extended:
		if path == "" {
			return place
		}
		return path + "," + place
	case TopicsOnly:
		isQueue := func(place string) bool { return !strings.HasPrefix(place, TopicMark) }
		return strings.Join(slices.DeleteFunc(strings.Split(path, ","), isQueue), ",")
	default:
		return path
	}
}
