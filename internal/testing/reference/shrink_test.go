package reference

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// player plays a history, with the same results as run.
type player func([]*op) (fault string, played int)

// shrink returns a history that still fails, and from which no single operation, setting or property can be removed.
func shrink(history []*op, play player) []*op {
	try := func(candidate []*op) bool {
		fault, played := play(candidate)
		if fault != "" {
			history = candidate[:played]
		}
		return fault != ""
	}
	for shrunk := try(history); shrunk; {
		shrunk = false
		for i := len(history) - 1; i >= 0; i-- {
			shrunk = i < len(history) && try(slices.Delete(slices.Clone(history), i, i+1)) || shrunk
		}
		for i := 0; i < len(history); i++ {
			for i < len(history) && slices.ContainsFunc(simpler(history[i]), func(o *op) bool {
				return try(slices.Replace(slices.Clone(history), i, i+1, o))
			}) {
				shrunk = true
			}
		}
	}
	return history
}

// simpler returns variants of an operation that each lack one command, setting or message property.
func simpler(o *op) (all []*op) {
	if alone := *o; o.first != nil {
		alone.first = nil
		all = append(all, o.first, &alone)
	}
	for _, name := range slices.Sorted(maps.Keys(o.settings)) {
		variant := *o
		variant.settings = maps.Clone(o.settings)
		delete(variant.settings, name)
		all = append(all, &variant)
	}
	for _, simplify := range []func(*message){
		func(x *message) { x.priority = defaultPriority }, func(x *message) { x.ttl = 0 }, func(x *message) { x.delay = 0 },
		func(x *message) { x.key = nil }, func(x *message) { x.duplicate = "" }, func(x *message) { x.group = "" },
	} {
		if variant := *o; o.message != nil {
			variant.message = new(*o.message)
			simplify(variant.message)
			if *variant.message != *o.message {
				all = append(all, &variant)
			}
		}
	}
	return all
}

// report shortens a failing history, and returns it with its fault.
func report(history []*op, play player) string {
	history = shrink(history, play)
	var text strings.Builder
	for _, o := range history {
		fmt.Fprintf(&text, "  %s\n", o)
	}
	fault, _ := play(history)
	return text.String() + fault
}
