package definitions

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/input/yamldoc"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// Parse reads YAML or JSON as input.Read returns it, and checks all that can be checked without a cluster. Values are
// left as a cluster would show them, so that the two can be compared. The error has one fault on each line.
func Parse(text []byte) (*File, error) {
	if err := findHashPattern(text); err != nil {
		return nil, err
	}
	doc, err := yamldoc.Parse(text)
	if err != nil {
		return nil, err
	}
	p := parser{file: &File{source: doc}}
	if err := doc.Decode(p.file); err != nil {
		return nil, err
	}
	p.checkAddresses()
	p.checkSubscriptions()
	each(&p, p.file.Policies, p.checkPolicy)
	each(&p, p.file.Roles, p.checkRole)
	each(&p, p.file.Users, p.checkUser)
	p.checkRoutes()
	each(&p, p.file.Schedules, p.checkSchedule)
	each(&p, p.file.Bridges, p.checkBridge)
	return p.file, errors.Join(p.faults...)
}

// hashPattern matches a line whose comment begins like an entry for the pattern # or #.WORDS: after the colon comes
// nothing, a bracket, an alias or a permission.
var hashPattern = regexp.MustCompile(`^(?:(?:[^#"']|[^\s{,]#|"[^"]*"|'[^']*')*[\s{,])?` +
	`(#(?:\.[^\s:]*)?)\s*:\s*(?:$|[\[{#&*]|(?:send|consume|browse|create|delete|manage|view)\s*(?:,|$))`)

// findHashPattern refuses a pattern that YAML would take for a comment. Its settings would silently go to the entry
// above it.
func findHashPattern(text []byte) error {
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if !bytes.Contains(line, []byte("#.")) && !bytes.Contains(line, []byte("#:")) &&
			!bytes.Contains(line, []byte("# :")) {
			continue
		}
		if m := hashPattern.FindSubmatch(bytes.ReplaceAll(line, []byte("\u00a0"), []byte(" "))); m != nil {
			return fmt.Errorf(`line %d: an unquoted # begins a YAML comment; put the pattern in quotes, as in %.100q:, `+
				`or write "# " before a comment`, number, m[1])
		}
	}
	return nil
}

// parser checks a decoded file, and finds the line of each fault.
type parser struct {
	file   *File
	faults []error
}

// fault records err, unless it is nil. path leads to its line.
func (p *parser) fault(err error, kind string, path ...string) {
	if err != nil && len(p.faults) < yamldoc.MaxFaults {
		p.faults = append(p.faults, p.file.at(fmt.Errorf("%s %.300q: %w", kind, path[1], err), path...))
	}
}

// at puts the number of the line that path leads to before err.
func (f *File) at(err error, path ...string) error {
	return fmt.Errorf("line %d: %w", f.source.LineOf(path...), err)
}

func each[T any](p *parser, entries map[string]T, check func(name string)) {
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		if len(p.faults) < yamldoc.MaxFaults {
			check(name)
		}
	}
}

func (p *parser) checkAddresses() {
	seen := map[string]bool{}
	for i, name := range slices.Concat(p.file.Queues, p.file.Topics) {
		kind := adminapi.KindQueue
		if i >= len(p.file.Queues) {
			kind = adminapi.KindTopic
		}
		err := cmp.Or(adminapi.CheckName(name), adminapi.CheckNoPrefix(name))
		switch {
		case seen[name]:
			err = errors.New("it is listed twice; remove one")
		case command.IsWildcard(name):
			err = errors.New("it has wildcards; list each name, or use a policy")
		}
		p.fault(err, kind, kind+"s", name)
		seen[name] = true
	}
}

func (p *parser) checkPolicy(pattern string) {
	settings := adminapi.Settings{}
	for _, name := range slices.Sorted(maps.Keys(p.file.Policies[pattern])) {
		text, given := p.file.Policies[pattern][name].(string)
		v, err := adminapi.ReadSetting(name, text)
		if !given && adminapi.IsSetting(name) {
			err = fmt.Errorf("%s has no value; add one, or remove the line", name)
		}
		p.fault(err, "policy", "policies", pattern, name)
		if err == nil {
			settings[name] = v
		}
	}
	values, err := adminapi.ParsePolicy(pattern, settings)
	p.fault(err, "policy", "policies", pattern)
	p.file.Policies[pattern] = adminapi.ShowSettings(values)
}

func (p *parser) checkBridge(name string) {
	put, err := p.file.Bridges[name].Parse(name)
	p.fault(err, "bridge", "bridges", name)
	if err == nil {
		p.file.Bridges[name] = adminapi.ShowBridge(&put.Bridge)
	}
}

func (p *parser) checkRole(name string) {
	if r := p.file.Roles[name]; command.BuiltinRoles[name] != nil || len(r.Roles) > 0 || r.Limits != (adminapi.Limits{}) {
		p.fault(errors.New("a role can have only grants, and cannot use the name of a built-in role"),
			"role", "roles", name)
	}
	p.checkAccess(p.file.Roles, "role", name)
}

func (p *parser) checkUser(name string) {
	if prepared, err := auth.Name(name); prepared != name || err != nil {
		p.fault(cmp.Or(err, fmt.Errorf("write it as %q", prepared)), "user", "users", name)
	}
	p.checkAccess(p.file.Users, "user", name)
}

func (p *parser) checkAccess(all map[string]adminapi.Access, kind, name string) {
	for i, role := range all[name].Roles {
		if _, exact := p.file.Roles[role]; !exact {
			all[name].Roles[i] = input.Trim(role)
		}
	}
	for _, pattern := range slices.Sorted(maps.Keys(all[name].Grants)) {
		for i, permission := range all[name].Grants[pattern] {
			all[name].Grants[pattern][i] = input.Trim(permission)
		}
		_, err := adminapi.Access{Grants: map[string][]string{pattern: all[name].Grants[pattern]}}.Parse()
		if err = cmp.Or(err, adminapi.CheckNoPrefix(pattern)); err != nil {
			p.fault(err, kind, kind+"s", name, "grants", pattern)
			return
		}
	}
	a, err := all[name].Parse()
	p.fault(err, kind, kind+"s", name)
	all[name] = adminapi.ShowAccess(&a)
	for _, role := range a.Roles {
		if _, ok := p.file.Roles[role]; !ok && command.BuiltinRoles[role] == nil {
			known := slices.AppendSeq(slices.Collect(maps.Keys(p.file.Roles)), maps.Keys(command.BuiltinRoles))
			slices.Sort(known)
			p.fault(fmt.Errorf("the file has no role %.100q%s", role,
				cmp.Or(input.DidYouMean(role, known), "; define it under roles")), kind, kind+"s", name, "roles", role)
			return
		}
	}
}
