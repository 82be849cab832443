package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/input/yamldoc"
)

// Sources lists where settings come from. Each field, from File to Flags, overrides those before it.
type Sources struct {
	// File is the path of a YAML file, or empty.
	File string
	// Env looks up an environment variable. It may be nil.
	Env func(string) (string, bool)
	// Set has NAME=VALUE pairs, and Flags has values by name.
	Set   []string
	Flags map[string]string
	// Started has the values that a running node started with, so that a reload does not move its data.
	Started Values
}

// FromDefault is the Origin of a value that no source has set.
const FromDefault = "default"

// Value is the text of one setting, with its origin.
type Value struct {
	Setting
	// Text is the value without the spaces and quotes around it; a path is resolved.
	Text, Origin string
	// Warning tells the operator about a value that is accepted only because earlier releases accepted it.
	Warning string

	written string // the value before it was cleaned and resolved
	inFile  bool
	// shadowed is the place in the file of another value, which a variable overrides. Unlike a flag, a variable is easy
	// to overlook.
	shadowed string
}

// Values has one Value for each of Settings, in the same order.
type Values []Value

// Of returns the value of a setting, or nil if there is no such setting.
func (vs Values) Of(name string) *Value {
	if at := slices.IndexFunc(vs, func(v Value) bool { return v.Name == name }); at >= 0 {
		return &vs[at]
	}
	return nil
}

// Warnings returns the warnings of all values, each with the place of its value.
func (vs Values) Warnings() (all []string) {
	for _, v := range vs {
		if v.Warning != "" {
			all = append(all, fmt.Sprintf("%s: %s: %s", v.Origin, v.Name, v.Warning))
		}
	}
	return all
}

func (vs Values) set(name, text, origin string, inFile bool) error {
	if v := vs.Of(name); v != nil {
		if !strings.HasPrefix(origin, "$") {
			v.shadowed = ""
		} else if v.inFile && text != v.written {
			v.shadowed = v.Origin
		}
		v.Text = text
		v.written = text
		v.Origin = origin
		v.inFile = inFile
		return nil
	}
	var names []string
	for _, v := range vs {
		names = append(names, v.Name)
	}
	return fmt.Errorf(`%w: %s: there is no setting %.100q%s`, ErrUsage, origin, name,
		cmp.Or(input.DidYouMean(name, names), `; "oncemq config show --effective" lists them`))
}

// EnvName returns the environment variable that corresponds to a flag.
func EnvName(flag string) string {
	return "ONCEMQ_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Load is LoadContext without a context.
func (s Sources) Load() (Values, error) { return s.LoadContext(context.Background()) }

// LoadContext reads the sources as they are now. It returns a value for each setting, even with an error. The
// error joins all faults, and wraps ErrUsage.
func (s Sources) LoadContext(ctx context.Context) (Values, error) {
	var vs Values
	for _, x := range Settings() {
		vs = append(vs, Value{Setting: x, Text: x.Default, written: x.Default, Origin: FromDefault})
	}
	var faults []error
	if s.File != "" {
		faults = vs.readFile(ctx, s.File)
	}
	for i := 0; s.Env != nil && i < len(vs); i++ {
		name := vs[i].Name
		if text, ok := s.Env(EnvName(name)); ok {
			faults = append(faults, vs.set(name, text, "$"+EnvName(name), false))
		}
	}
	for _, item := range s.Set {
		if name, text, ok := strings.Cut(item, "="); ok {
			faults = append(faults, vs.set(input.Trim(name), text, "--set", false))
		} else {
			faults = append(faults, Fault("set", item, "no value", "NAME=VALUE"))
		}
	}
	for name, text := range s.Flags {
		faults = append(faults, vs.set(name, text, "--"+name, false))
	}
	for i := range vs {
		if vs[i].Traits&Path == 0 {
			faults = append(faults, vs[i].clean())
		}
	}
	vs.applyInsecureDev()
	return vs, errors.Join(append(faults, s.resolvePaths(vs)...)...)
}

// clean removes what surrounds a value that is not a path.
func (v *Value) clean() error {
	if err := input.CheckUTF8(v.Text); err != nil {
		return v.fault(err)
	}
	v.Text = input.Clean(v.Text)
	if v.Name == "ldap-roles" {
		v.Warning = bareGroupsWarning(v.Text)
	}
	if unpadded := input.Unpadded(v.Text); v.Traits&Numeric != 0 && unpadded != v.Text {
		v.Warning = fmt.Sprintf("%q is read as %s, not as octal; write it without the leading zero", v.Text, unpadded)
		v.Text = unpadded
	}
	return nil
}

// fault returns an error about the value, with its place.
func (v *Value) fault(why error) error {
	return fmt.Errorf("%w: %s %.200q: %w", ErrUsage, v.place(), v.Text, why)
}

// place names the setting and the source of its value.
func (v *Value) place() string {
	if v.Origin == "--"+v.Name {
		return v.Origin
	}
	return v.Origin + ": " + v.Name
}

// ReadYAML decodes a text with at most one YAML document. It refuses keys that into lacks.
func ReadYAML(text []byte, into any) error {
	doc, err := yamldoc.Parse(text)
	if err != nil {
		return err
	}
	return doc.Decode(into)
}

func (vs Values) readFile(ctx context.Context, file string) (faults []error) {
	text, err := input.ReadFile(ctx, file, input.MaxSettings)
	if err != nil {
		return []error{fmt.Errorf("%w: the settings file: %w", ErrUsage, err)}
	}
	doc, err := yamldoc.Parse(text)
	if err != nil {
		return []error{fmt.Errorf("%w: %s: %w", ErrUsage, file, err)}
	}
	entries, ok := doc.Entries()
	if !ok {
		return []error{fmt.Errorf("%w: %s:%d: want lines of NAME: VALUE, such as log-level: warn",
			ErrUsage, file, doc.Line())}
	}
	for _, e := range entries {
		origin := fmt.Sprintf("%s:%d", file, e.Line)
		text, ok := textOf(e)
		if !ok {
			faults = append(faults, fmt.Errorf("%w: %s: %.100q takes a value or a list of them; settings don't nest",
				ErrUsage, origin, e.Key))
		} else if err := vs.set(e.Key, text, origin, true); err != nil {
			faults = append(faults, err)
		}
	}
	return faults[:min(len(faults), yamldoc.MaxFaults)]
}

// textOf returns the value of an entry of the file; the items of a list are joined with commas.
func textOf(e yamldoc.Entry) (string, bool) {
	items, isList := e.Value.Items()
	if !isList {
		items = []yamldoc.Node{e.Value}
	}
	var texts []string
	for _, item := range items {
		text, ok := item.Text()
		if !ok {
			return "", false
		}
		// In YAML, ~ alone means null. The data directory needs a value, so for that setting it means the home
		// directory.
		if !item.IsEmpty() || (e.Key == "data" && text == "~") {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, ","), true
}

// Parse validates the values like ServeFlags.Parse. Each fault also names the source of its value.
func (vs Values) Parse() (Serve, error) {
	var f ServeFlags
	var faults []error
	for i, x := range f.settings() {
		var err error
		text := vs[i].Text
		switch to := x.field.(type) {
		case *string:
			*to = text
		case *bool:
			*to, err = input.Bool(text)
		case optionalSwitch:
			if *to.given = text != ""; *to.given {
				*to.on, err = input.Bool(text)
			}
		case *time.Duration:
			*to, err = input.Duration(cmp.Or(text, "0"))
		}
		if err != nil {
			faults = append(faults, vs[i].fault(err))
		}
	}
	s, err := f.Parse()
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		faults = append(faults, joined.Unwrap()...)
	}
	for _, err := range faults {
		if x, ok := errors.AsType[*fault](err); ok {
			if v := vs.Of(x.flag); v != nil && v.Origin != FromDefault && v.Origin != x.place {
				x.place = v.Origin + ": " + x.flag
			}
		}
	}
	return s, errors.Join(faults...)
}

// Schema returns the JSON Schema of the settings file.
func Schema() map[string]any {
	properties := map[string]any{}
	for _, x := range Settings() {
		p := map[string]any{"description": strings.ReplaceAll(x.Usage, "`", ""), "type": []string{"string", "integer", "array"}}
		if x.Traits&Switch != 0 {
			p["type"] = "boolean"
		} else if x.Default != "" {
			p["default"] = x.Default
		}
		properties[x.Name] = p
	}
	return map[string]any{
		"$schema": "https://json-schema.org/draft/2020-12/schema", "title": "OncemQ node settings",
		"type": "object", "properties": properties, "additionalProperties": false,
	}
}
