package migrate

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/charmap"

	"github.com/oncemq/oncemq/internal/input"
)

const (
	// maxDepth limits the nesting of elements in one file.
	maxDepth = 64
	// maxElements limits the elements and attributes of one file.
	maxElements = 500_000

	// maxEntities limits the entities of one file, and maxEntityBytes all the text that they expand to.
	maxEntities, maxEntityBytes = 200, 16 << 20

	schemaInstanceSpace = "http://www.w3.org/2001/XMLSchema-instance"
)

var declaredEncoding = regexp.MustCompile(`^\s*<\?xml[^>]*\sencoding\s*=\s*["']([^"']+)["']`)

// singleByteEncodings has the encodings that a file can only be read in if it declares them. Read only.
var singleByteEncodings = map[string]*charmap.Charmap{
	"iso-8859-1": charmap.ISO8859_1, "latin1": charmap.ISO8859_1, "iso-8859-2": charmap.ISO8859_2,
	"iso-8859-15": charmap.ISO8859_15, "windows-1250": charmap.Windows1250, "windows-1251": charmap.Windows1251,
	"windows-1252": charmap.Windows1252, "cp1252": charmap.Windows1252,
}

// decodeText returns an XML file as UTF-8.
func decodeText(raw []byte) ([]byte, error) {
	if m := declaredEncoding.FindSubmatch(raw); m != nil {
		if encoding := singleByteEncodings[strings.ToLower(string(m[1]))]; encoding != nil {
			raw, _ = encoding.NewDecoder().Bytes(raw) // every byte decodes
		}
	}
	return input.Read(bytes.NewReader(raw), int64(len(raw)))
}

// parseXML returns the root element of a file. advice ends the error for one that is not XML.
func parseXML(file string, raw []byte, advice string) (*element, error) {
	text, err := decodeText(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("<")) {
		return nil, fmt.Errorf("%s: it is not XML; %s", file, advice)
	}
	decoder := xml.NewDecoder(bytes.NewReader(text))
	decoder.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil } // it is UTF-8 by now
	document := &element{file: file, line: 1}
	err = (&treeBuilder{decoder: decoder, file: file, text: text}).readContent(document, 0)
	if syntax := (*xml.SyntaxError)(nil); errors.As(err, &syntax) {
		return nil, fmt.Errorf("%s: line %d: invalid XML: %s", file, syntax.Line, syntax.Msg)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", file, err)
	case len(document.children) != 1 || strings.TrimSpace(document.text) != "":
		return nil, fmt.Errorf("%s: invalid XML: it must consist of exactly one root element", file)
	}
	root := document.children[0]
	root.parent = nil
	return root, nil
}

type treeBuilder struct {
	decoder *xml.Decoder
	file    string
	text    []byte
	count   int
	// entityBytes is the size of the entities, and of all that they expand to.
	entityBytes int
}

// readContent reads the text and the children of e, up to its end tag.
func (b *treeBuilder) readContent(e *element, depth int) error {
	var text strings.Builder
	for {
		line, _ := b.decoder.InputPos()
		token, err := b.decoder.Token()
		if _, end := token.(xml.EndElement); end || errors.Is(err, io.EOF) {
			e.text = strings.TrimSpace(text.String())
			return nil
		}
		if err != nil {
			return err
		}
		switch t := token.(type) {
		case xml.CharData:
			text.Write(t)
		case xml.Directive:
			if err := b.readEntities(string(t)); err != nil {
				return fmt.Errorf("line %d: %w", line, err)
			}
		case xml.StartElement:
			if b.count += 1 + len(t.Attr); b.count > maxElements || depth == maxDepth {
				return fmt.Errorf("line %d: it has more than %d elements, or they nest more than %d deep",
					line, maxElements, maxDepth)
			}
			child := b.newElement(t, line)
			e.add(child)
			if err := b.readContent(child, depth+1); err != nil {
				return err
			}
		}
	}
}

var (
	entityDeclaration = regexp.MustCompile(`<!ENTITY\s+(\S+)\s+(?:"([^"]*)"|'([^']*)'|(\S))`)
	entityReference   = regexp.MustCompile(`&[^;&\s]+;`)
)

// readEntities tells the decoder the entities that a DOCTYPE declares. Each must be text, and may use earlier ones.
func (b *treeBuilder) readEntities(doctype string) error {
	if b.decoder.Entity == nil {
		b.decoder.Entity = map[string]string{}
	}
	for _, m := range entityDeclaration.FindAllStringSubmatch(doctype, -1) {
		name, text := m[1], m[2]+m[3]
		if m[4] != "" || strings.Contains(text, "<") {
			return fmt.Errorf("the entity %.60q is not plain text, which is not supported; paste its content in its "+
				"place, or use xi:include", name)
		}
		if _, repeated := b.decoder.Entity[name]; repeated {
			continue // the first declaration counts
		}
		size := len(text)
		for _, reference := range entityReference.FindAllString(text, -1) {
			size += len(b.decoder.Entity[strings.Trim(reference, "&;")])
		}
		b.entityBytes += min(size, maxEntityBytes) * (1 + bytes.Count(b.text, []byte("&"+name+";")))
		if b.entityBytes >= maxEntityBytes || len(b.decoder.Entity) == maxEntities {
			return fmt.Errorf("it has more than %d entities, or they expand to %s or more", maxEntities,
				input.FormatSize(maxEntityBytes))
		}
		inner := xml.NewDecoder(strings.NewReader("<e>" + text + "</e>"))
		inner.Entity = b.decoder.Entity
		if err := inner.Decode(&text); err != nil {
			return fmt.Errorf("the entity %.60q refers to one that is not declared before it", name)
		}
		b.decoder.Entity[name] = text
	}
	return nil
}

func (b *treeBuilder) newElement(start xml.StartElement, line int) *element {
	e := &element{name: start.Name.Local, space: start.Name.Space, file: b.file, line: line}
	for _, a := range start.Attr {
		if a.Name.Local != "xmlns" && a.Name.Space != "xmlns" && a.Name.Space != schemaInstanceSpace {
			e.add(&element{name: a.Name.Local, text: a.Value, isAttribute: true, file: b.file, line: line})
		}
	}
	return e
}
