package migrate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
)

const (
	includeSpace = "http://www.w3.org/2001/XInclude"
	// maxIncludes limits how many files one configuration file can bring in, directly or not.
	maxIncludes = 1000

	wantedFiles = "give Artemis's broker.xml, HornetQ's hornetq-configuration.xml and hornetq-jms.xml, " +
		"or WildFly's standalone-full.xml"
)

// sections has the elements that may be the root of a file of their own, as an included one is. Read only.
var sections = []string{"core", "addresses", "address-settings", "security-settings", "resource-limit-settings"}

// otherProducts names the files that people mistake for a broker's configuration, by their root. Read only.
var otherProducts = map[string]string{
	"beans":  "Spring's configuration, or ActiveMQ Classic's (see oncemq migrate activemq)",
	"broker": "Artemis's bootstrap.xml, or ActiveMQ Classic's configuration (see oncemq migrate activemq)",
	"server": "an application server's configuration without a messaging server",
	"domain": "a managed domain: save the messaging <subsystem> of one profile as a file, and give that",
}

// loadConfiguration adds the top-level settings of an XML file to config.
func loadConfiguration(ctx context.Context, source Source, r *report, config *element, file string) error {
	raw, err := source.Read(ctx, file)
	if err != nil {
		return err
	}
	root, err := parseXML(file, raw, wantedFiles)
	if err != nil {
		return err
	}
	if adoptAppServer(r, config, root) {
		return nil
	}
	if err := checkRoot(root); err != nil {
		return err
	}
	l := loader{source: source, report: r, top: file, open: []string{filepath.Clean(file)}}
	if err := l.expand(ctx, root); err != nil {
		return err
	}
	r.track(root)
	adopt(config, root)
	return nil
}

func checkRoot(root *element) error {
	ours := strings.HasPrefix(root.space, "urn:activemq") || strings.HasPrefix(root.space, "urn:hornetq")
	hasSection := slices.ContainsFunc(sections, func(name string) bool { return root.peek(name) != nil }) ||
		root.peek("queue") != nil || root.peek("topic") != nil
	switch {
	case root.name == "configuration" && (ours || hasSection), slices.Contains(sections, root.name):
		return nil
	case otherProducts[root.name] != "":
		return fmt.Errorf("%s: it looks like %s; %s", root.file, otherProducts[root.name], wantedFiles)
	default:
		return fmt.Errorf("%s: its root <%.60s> is not a broker's configuration; %s", root.file, root.name, wantedFiles)
	}
}

// adopt adds e to config, or its children if it only wraps settings.
func adopt(config, e *element) {
	if e.name != "configuration" && e.name != "core" && e.name != "jms" {
		config.add(e)
		return
	}
	e.taken = true
	for _, child := range e.children {
		adopt(config, child)
	}
}

// loader replaces XInclude elements with the local files that they name.
type loader struct {
	source Source
	report *report
	// top is the file that the user named.
	top string
	// open is the chain of files that include the current one.
	open []string
	// includes and size count all included files so far.
	includes, size int
}

func (l *loader) expand(ctx context.Context, e *element) error {
	children := e.children
	e.children = nil
	for _, child := range children {
		replacements := []*element{child}
		var err error
		if child.name == "include" && (child.space == includeSpace || child.space == "xi") {
			replacements, err = l.include(ctx, child)
		} else {
			err = l.expand(ctx, child)
		}
		if err != nil {
			return err
		}
		for _, replacement := range replacements {
			e.add(replacement)
		}
	}
	return nil
}

func (l *loader) include(ctx context.Context, e *element) ([]*element, error) {
	parse := e.peek("parse")
	isXML := parse == nil || parse.text == "xml"
	if e.peek("href") == nil || e.peek("xpointer") != nil || !isXML {
		return nil, e.errorf("only an include of a whole XML file is supported; paste the content in its place")
	}
	l.report.track(e)
	for _, used := range []*element{e, e.peek("href"), e.peek("parse")} {
		l.report.accept(used)
	}
	name, raw, err := l.read(ctx, e)
	fallback := e.take("fallback")
	if fallback != nil && errors.Is(err, fs.ErrNotExist) {
		l.report.note(Changed, e, "%q is missing, so its fallback was used", e.peek("href").text)
		err = l.expand(ctx, fallback)
		return fallback.children, err
	}
	if fallback != nil {
		l.report.leaveOut(Unneeded, fallback, "the included file exists")
	}
	l.includes, l.size = l.includes+1, l.size+len(raw)
	switch {
	case err != nil:
		return nil, e.errorf("include: %w", err)
	case slices.Contains(l.open, name):
		return nil, e.errorf("%s includes itself", name)
	case l.includes > maxIncludes || l.size > input.MaxDefinitions:
		return nil,
			e.errorf("more than %d files or %s are included", maxIncludes, input.FormatSize(input.MaxDefinitions))
	}
	root, err := parseXML(name, raw, wantedFiles)
	if err != nil {
		return nil, err
	}
	wrapper := &element{children: []*element{root}}
	l.open = append(l.open, name)
	err = l.expand(ctx, wrapper)
	l.open = l.open[:len(l.open)-1]
	return wrapper.children, err
}

// read finds an included file where the broker would. Failing that, it looks beside the including file, because the
// files may have been copied from their server.
func (l *loader) read(ctx context.Context, e *element) (name string, raw []byte, err error) {
	etc, _ := filepath.Abs(filepath.Dir(l.top)) // if it fails, the other places remain
	known := map[string]string{"artemis.instance": filepath.Dir(etc), "artemis.instance.etc": etc}
	href, err := l.report.substitute(e.peek("href"), known)
	if err != nil {
		return "", nil, err
	}
	if u, err := url.Parse(href); err == nil && u.Scheme == "file" {
		href = u.Opaque + u.Path
	} else if err == nil && len(u.Scheme) > 1 { // one letter is a drive
		return "", nil, fmt.Errorf("only local files are read; save this %s address as a file, and name that", u.Scheme)
	}
	here := filepath.Dir(e.file)
	places := []string{href}
	if !filepath.IsAbs(href) {
		places = []string{filepath.Join(here, href), filepath.Join(known["artemis.instance"], href)}
	}
	if rest, err := filepath.Rel(etc, href); err == nil && filepath.IsLocal(rest) {
		places = []string{filepath.Join(filepath.Dir(l.top), rest)} // as short as the user wrote it, for the notes
	}
	beside := filepath.Join(here, path.Base(strings.ReplaceAll(href, `\`, "/")))
	for i, place := range append(places, beside) {
		raw, placeErr := l.source.Read(ctx, place)
		if !errors.Is(placeErr, fs.ErrNotExist) {
			if i == len(places) {
				l.report.note(Changed, e, "%q is missing, so %s was read instead", href, place)
			}
			return filepath.Clean(place), raw, placeErr
		}
		if err == nil {
			err = placeErr
		}
	}
	return "", nil, err
}
