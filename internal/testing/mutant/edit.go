package mutant

import (
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/testing/overlay"
)

// support is added to each edited package.
const support = `import "github.com/oncemq/oncemq/internal/testing/mutant"

func mutantOn(m mutant.Mutant) bool { return mutant.On(m) }
`

// Overlay returns the files that put all mutants into a build of the repository at root. The error names every edit
// that does not fit exactly one place.
func Overlay(root string) (overlay.Files, error) {
	var edits []overlay.Edit
	for _, d := range defined {
		on := fmt.Sprintf("mutantOn(%q)", d.name)
		for _, e := range d.edits {
			e.Name = "mutant " + string(d.name)
			e.Before = strings.ReplaceAll(e.Before, "$on", on)
			e.After = strings.ReplaceAll(e.After, "$on", on)
			edits = append(edits, e)
		}
	}
	files, err := overlay.Apply(root, edits, support)
	if err != nil {
		return nil, fmt.Errorf("update these edits in internal/testing/mutant, and run their tests:\n%w", err)
	}
	files["internal/testing/mutant/overlay_support.go"] = "package mutant\n\nfunc init() { Enabled = true }\n"
	return files, nil
}

// in names a function of the product: a package below internal, a space, and a function or Type.method.
//
// Its methods return edits. Their argument find is text that occurs once in the function; see [overlay.Edit]. The new
// code runs only while the mutant is on. It can use only the packages that the function's file imports.
type in string

// around inserts text on both sides of find. In it, $on stands for the mutant's switch.
func (f in) around(before, find, after string) overlay.Edit {
	return overlay.Edit{In: string(f), Find: find, Before: before, After: after}
}

// always makes the condition find true.
func (f in) always(find string) overlay.Edit { return f.around("(", find, " || $on)") }

// never makes the condition find false.
func (f in) never(find string) overlay.Edit { return f.around("((", find, ") && !$on)") }

// or makes the condition find true in a further case.
func (f in) or(find, also string) overlay.Edit { return f.around("(", find, " || $on && ("+also+"))") }

// and makes the condition find false unless a further one holds.
func (f in) and(find, also string) overlay.Edit {
	return f.around("((", find, ") && (!$on || "+also+"))")
}

// value evaluates use instead of the expression find. Both have the type typeName.
func (f in) value(find, typeName, use string) overlay.Edit {
	return f.around("func() "+typeName+" { if $on { return "+use+" }; return ", find, " }()")
}

// first runs statements at the start of the function.
func (f in) first(statements ...string) overlay.Edit { return f.before("", statements...) }

// before runs statements before the statement that begins with find.
func (f in) before(find string, statements ...string) overlay.Edit {
	return f.around(ifOn(statements)+"; ", find, "")
}

// after runs statements after the statement that ends with find.
func (f in) after(find string, statements ...string) overlay.Edit {
	return f.around("", find, "; "+ifOn(statements))
}

// skip leaves out the statement find.
func (f in) skip(find string) overlay.Edit { return f.around("if !$on { ", find, " }") }

// replace runs statements instead of the statement find.
func (f in) replace(find string, statements ...string) overlay.Edit {
	return f.around(ifOn(statements)+" else { ", find, " }")
}

func ifOn(statements []string) string { return "if $on { " + strings.Join(statements, "; ") + " }" }
