package migrate

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// The methods here read an element's value. They record a fault for a wrong one, and then return a zero value.

var placeholder = regexp.MustCompile(`\$\{([^}:]+)(?::([^}]*))?\}`)

// substitute returns the text of e with each ${name} and ${name:default} replaced. known has the values that apply
// if the user gave none.
func (r *report) substitute(e *element, known map[string]string) (text string, err error) {
	r.read[e] = true
	text = placeholder.ReplaceAllStringFunc(e.text, func(match string) string {
		parts := placeholder.FindStringSubmatch(match)
		name := strings.TrimSpace(parts[1])
		if value, ok := r.property(name); ok {
			return value
		}
		if value, ok := known[name]; ok {
			return value
		}
		if strings.Contains(match, ":") {
			r.note(Changed, e, "${%s} is not set, so its default was used; --property sets it", name)
		} else {
			err = fmt.Errorf("${%s} is not set; add --property %s=VALUE", name, name)
		}
		return parts[2]
	})
	return strings.TrimSpace(text), err
}

// lookup returns the text of e, and false if e is nil or has a property that is not set.
func (r *report) lookup(e *element) (string, bool) {
	if e == nil {
		return "", false
	}
	text, err := r.substitute(e, nil)
	if err != nil {
		r.fault(e, "%v", err)
		return "", false
	}
	return text, true
}

// text returns the empty string for a nil element.
func (r *report) text(e *element) string {
	text, _ := r.lookup(e)
	return text
}

// optional is text for a value that only a note needs, so a property that is not set is no fault.
func (r *report) optional(e *element) string {
	if e == nil {
		return ""
	}
	text, err := r.substitute(e, nil)
	if err != nil {
		r.note(Manual, e, "%v", err)
	}
	return text
}

// required takes a child or attribute that must have a value.
func (r *report) required(e *element, name string) string {
	child := e.take(name)
	text, ok := r.lookup(child)
	if text == "" && (ok || child == nil) {
		r.fault(e, "it has no %s", name)
	}
	return text
}

// boolean returns false for a nil element.
func (r *report) boolean(e *element) bool {
	text, ok := r.lookup(e)
	value, err := strconv.ParseBool(strings.ToLower(text))
	if ok && err != nil {
		r.fault(e, "%.60q is neither true nor false", text)
	}
	return value
}

// count reads a whole number. Artemis's -1, which means "none", and a nil element give 0.
func (r *report) count(e *element) int64 {
	text, ok := r.lookup(e)
	n, err := strconv.ParseInt(text, 10, 64)
	if ok && (err != nil || n < -1) {
		r.fault(e, "%.60q is not a whole number of at least -1", text)
		return 0
	}
	return max(n, 0)
}

// isCount reports whether e has a whole number of at least 0. It records no fault.
func (r *report) isCount(e *element) bool {
	_, err := strconv.ParseUint(r.optional(e), 10, 63)
	return err == nil
}

var sizeSyntax = regexp.MustCompile(`(?i)^(\d+|-1)\s*(?:([kmg])i?)?b?$`)

// size is count for bytes. In Artemis, K, Kb and KiB all mean 1024.
func (r *report) size(e *element) int64 {
	text, ok := r.lookup(e)
	if m := sizeSyntax.FindStringSubmatch(text); m != nil {
		shift := map[string]int{"k": 10, "m": 20, "g": 30}[strings.ToLower(m[2])]
		if n, err := strconv.ParseInt(m[1], 10, 64); err == nil && n <= math.MaxInt64>>shift {
			return max(n, 0) << shift
		}
	}
	if ok {
		r.fault(e, "%.60q is not a size such as 10485760, 10Mb or -1", text)
	}
	return 0
}

func (r *report) factor(e *element) float64 {
	text, ok := r.lookup(e)
	f, err := strconv.ParseFloat(text, 64)
	if ok && (err != nil || !(f >= 0) || math.IsInf(f, 0)) {
		r.fault(e, "%.60q is not a number such as 1.5", text)
		return 0
	}
	return f
}
