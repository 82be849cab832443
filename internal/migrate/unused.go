package migrate

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// This file makes the report complete. Every parser passes its elements to track. An element counts as used only if a
// reader has taken it and has read its value. reportUnused gives all others a note, or names them in that of an
// ancestor that was left out.

const asksForNothing = "its value asks for nothing that OncemQ lacks"

// dialect is what the report must know about a broker's files.
type dialect interface {
	// explain returns the note for an element that no reader has taken.
	explain(e *element) (Kind, string)
	// resolve returns the names and patterns in OncemQ for text, which is the value of e and names old addresses.
	resolve(e *element, text string) []string
}

// hint explains the elements whose whole name matches an expression.
type hint struct {
	names *regexp.Regexp
	kind  Kind
	text  string
}

func newHint(kind Kind, names, text string) hint {
	return hint{regexp.MustCompile("^(?:" + names + ")$"), kind, text}
}

// findHint returns the first hint for an element.
func findHint(hints []hint, e *element) (Kind, string) {
	for _, h := range hints {
		if h.names.MatchString(e.name) {
			return h.kind, h.text
		}
	}
	return Unsupported, "it is misspelt, or OncemQ has nothing like it"
}

func hasHint(hints []hint, e *element) bool {
	return slices.ContainsFunc(hints, func(h hint) bool { return h.names.MatchString(e.name) })
}

// track makes the report account for e and all its descendants.
func (r *report) track(e *element) { r.tracked = append(r.tracked, e) }

// accept counts e as used although its value is not read, for a name or a password that another note deals with. e may
// be nil.
func (r *report) accept(e *element) {
	if e != nil {
		e.taken, r.read[e] = true, true
	}
}

// leaveOut writes a note that covers e with all its descendants, and lists them.
func (r *report) leaveOut(kind Kind, e *element, format string, args ...any) {
	e.taken, e.leftOut = true, true
	r.note(kind, e, format, args...)
}

// reportUnused accounts for e and its descendants.
func (r *report) reportUnused(e *element, old dialect) {
	if e.leftOut && r.noted[e] {
		return
	}
	if e.leftOut || !e.taken {
		kind, text := explainUntaken(e, old)
		e.leftOut = true
		r.note(kind, e, "%s", text)
		return
	}
	if e.text != "" && !r.read[e] && (!r.noted[e] || len(e.children) > 0) {
		r.note(Unsupported, e, "its value is not used")
	}
	for _, child := range e.children {
		r.reportUnused(child, old)
	}
}

func explainUntaken(e *element, old dialect) (Kind, string) {
	switch last := e.parent.peek(e.name); {
	case last != nil && last != e && last.taken && !last.leftOut:
		return Changed, "it is repeated, and the last one applies"
	case e.parent != nil && e.parent.explain != nil:
		return e.parent.explain(e)
	}
	return old.explain(e)
}

// contents appends the names of all that e contains: descendants, parameters and the options of URLs.
func (e *element) contents(names []string) []string {
	if strings.Contains(e.text, "://") {
		for _, m := range urlOption.FindAllStringSubmatch(e.text, -1) {
			names = append(names, m[1])
		}
	}
	key := cmp.Or(e.peek("key"), e.peek("name"))
	if key != nil && (e.name == "param" || e.name == "property") {
		names = append(names, key.text)
	}
	for _, child := range e.children {
		names = child.contents(append(names, child.name))
	}
	return names
}
