package migrate

import (
	"fmt"
	"slices"
)

// element is an XML element. Its attributes are children too, since settings come in both forms.
type element struct {
	name, space string
	text        string
	isAttribute bool
	file        string
	line        int
	parent      *element
	children    []*element
	// taken is set once a translator has dealt with the element. Its children have to be taken on their own.
	taken bool
	// leftOut is set if the element's note covers its descendants too.
	leftOut bool
	// explain, if it is set, replaces dialect.explain for the children.
	explain func(child *element) (Kind, string)
	// address is the name or pattern that the element concerns, if no child says that.
	address string
}

func (e *element) add(child *element) {
	child.parent = e
	e.children = append(e.children, child)
}

// all takes the descendants at a path of names. A nil element has none.
func (e *element) all(path ...string) []*element {
	if e == nil {
		return nil
	}
	if len(path) == 0 {
		return []*element{e}
	}
	var found []*element
	for _, child := range e.children {
		if child.name == path[0] {
			child.taken = true
			found = append(found, child.all(path[1:]...)...)
		}
	}
	return found
}

// peek returns the last child with the given name without taking it, or nil.
func (e *element) peek(name string) *element {
	if e != nil {
		for _, child := range slices.Backward(e.children) {
			if child.name == name {
				return child
			}
		}
	}
	return nil
}

// take is peek, and takes the child. Earlier children with the same name are left to be reported.
func (e *element) take(name string) *element {
	child := e.peek(name)
	if child != nil {
		child.taken = true
	}
	return child
}

// label returns the value that tells the element from its siblings, or the empty string.
func (e *element) label() string {
	for _, name := range []string{"match", "name", "type", "from", "queue", "topic", "physicalName", "username"} {
		if a := e.peek(name); a != nil && a.isAttribute {
			return a.text
		}
	}
	return ""
}

// describe names the element for a note, after its nearest ancestor that has a label.
func (e *element) describe() string {
	own := e.name
	if label := e.label(); label != "" {
		own = fmt.Sprintf("%s %.300q", e.name, label)
	}
	for p := e.parent; p != nil; p = p.parent {
		if p.label() != "" {
			return p.describe() + ": " + own
		}
	}
	return own
}

func (e *element) errorf(format string, args ...any) error {
	return fmt.Errorf("%s: line %d: %w", e.file, e.line, fmt.Errorf(format, args...))
}
