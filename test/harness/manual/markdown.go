// Package manual reads the project's Markdown for the tests that check it or run its examples.
//
// In the README and the user guides, the language of a fenced block says how it is tested:
//
//	sh       run, in the order of the page
//	output   lines that the last command of the sh block before it prints; only numbers and IDs may differ
//	bash     one of several alternatives, among which the page's own test chooses
//	console  not run; its oncemq commands and flags must exist
//	go, java compiled; those in the README and whole programs are also run
//	python   run
package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// Block is a fenced code block.
type Block struct {
	Language string
	Code     string // ends with a newline
	Line     int    // of the first line of Code, from 1
}

// Page is a parsed Markdown file.
type Page struct {
	Path   string // relative to the repository's root
	Blocks []Block
	// Prose is the page with its fenced blocks replaced by empty lines.
	Prose string
}

// Read parses the Markdown file at path, which is relative to root.
func Read(root, path string) (Page, error) {
	text, err := os.ReadFile(filepath.Join(root, path))
	return Parse(path, string(text)), err
}

// Parse splits text into prose and fenced blocks.
func Parse(path, text string) Page {
	page := Page{Path: path}
	lines := strings.Split(text, "\n")
	var open *Block
	for i, line := range lines {
		language, fence := strings.CutPrefix(strings.TrimSpace(line), "```")
		switch {
		case open == nil && !fence:
			continue
		case open == nil:
			open = &Block{Language: language, Line: i + 2}
		case fence:
			page.Blocks, open = append(page.Blocks, *open), nil
		default:
			open.Code += line + "\n"
		}
		lines[i] = ""
	}
	page.Prose = strings.Join(lines, "\n")
	return page
}

// details are the pages of the reference whose commands and code are tested like those of the guides.
var details = []string{
	"activemq", "artemis", "bridges", "clients", "command-line", "database-failover", "databases",
	"definitions", "delivery", "demo", "forwarding", "frameworks", "history", "identity", "inbox-outbox",
	"joining", "logins", "message-states", "monitoring", "openmq", "other-brokers-metrics", "permissions",
	"policies", "selectors", "slow-clients", "stomp", "subscriptions", "transactions",
}

// Guides reads the pages that are written for users: the READMEs, the guides, and the pages of the reference that
// continue a guide.
func Guides(root string) ([]Page, error) {
	paths := []string{"README.md", "SECURITY.md", "jms/README.md", "packaging/README.md"}
	for _, dir := range []string{"docs/start", "docs/messaging", "docs/clients", "docs/moving", "docs/operations"} {
		files, err := os.ReadDir(filepath.Join(root, dir))
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			paths = append(paths, dir+"/"+file.Name())
		}
	}
	for _, name := range details {
		paths = append(paths, "docs/reference/"+name+".md")
	}
	pages := make([]Page, len(paths))
	for i, path := range paths {
		var err error
		if pages[i], err = Read(root, path); err != nil {
			return nil, err
		}
	}
	return pages, nil
}

// In returns the page's blocks in one language.
func (p Page) In(language string) (blocks []Block) {
	for _, b := range p.Blocks {
		if b.Language == language {
			blocks = append(blocks, b)
		}
	}
	return blocks
}

// Code joins the page's blocks in one language.
func (p Page) Code(language string) string {
	var code strings.Builder
	for _, b := range p.In(language) {
		code.WriteString(b.Code)
	}
	return code.String()
}

var (
	codeSpan   = regexp.MustCompile("`[^`]+`")
	inlineLink = regexp.MustCompile(`\]\(([^)\s]+)[^)]*\)`)
	definition = regexp.MustCompile(`(?m)^\[[^\]]+\]: +(\S+)`)
	heading    = regexp.MustCompile(`(?m)^#{1,6} +(.*?) *$`)
	htmlAnchor = regexp.MustCompile(`<a (?:id|name)="([^"]+)"`)
)

// Spans returns the page's inline code, without the backquotes.
func (p Page) Spans() []string {
	spans := codeSpan.FindAllString(p.Prose, -1)
	for i, span := range spans {
		spans[i] = strings.Trim(span, "`")
	}
	return spans
}

// Links returns the targets of the page's links and images.
func (p Page) Links() (targets []string) {
	prose := codeSpan.ReplaceAllString(p.Prose, "code")
	for _, pattern := range []*regexp.Regexp{inlineLink, definition} {
		for _, m := range pattern.FindAllStringSubmatch(prose, -1) {
			targets = append(targets, m[1])
		}
	}
	return targets
}

// Anchors returns the fragments that a link to the page may use, as GitHub derives them from the headings.
func (p Page) Anchors() map[string]bool {
	anchors := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(p.Prose, -1) {
		slug := strings.Map(slugRune, inlineLink.ReplaceAllString(m[1], ""))
		unique := slug
		for n := 1; anchors[unique]; n++ {
			unique = slug + "-" + strconv.Itoa(n)
		}
		anchors[unique] = true
	}
	for _, m := range htmlAnchor.FindAllStringSubmatch(p.Prose, -1) {
		anchors[m[1]] = true
	}
	return anchors
}

func slugRune(r rune) rune {
	switch {
	case r == ' ':
		return '-'
	case r == '-', r == '_', unicode.IsLetter(r), unicode.IsDigit(r):
		return unicode.ToLower(r)
	}
	return -1
}

// JavaClass returns the source of a class whose body is members, with the imports that the guides' snippets assume.
func JavaClass(name, members string) string {
	return "import io.github.oncemq.jms.*;\nimport jakarta.jms.*;\n\nclass " + name + " {\n" + members + "}\n"
}
