package migrate

import "regexp"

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

// reportUntaken writes a note for every element below e that no reader has taken.
func reportUntaken(r *report, e *element, explain func(e *element) (Kind, string)) {
	for _, child := range e.children {
		switch {
		case child.taken:
			reportUntaken(r, child, explain)
		case e.peek(child.name).taken:
			r.note(Changed, child, "it is repeated, and the last one applies")
		default:
			kind, text := explain(child)
			r.note(kind, child, "%s", text)
		}
	}
}
