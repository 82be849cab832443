package security

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io"
	"io/fs"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
)

// haystack has the contents of files by name, and the unpacked contents of archives under NAME!PART.
type haystack map[string][]byte

func (h haystack) addDir(dir string) {
	files := os.DirFS(dir)
	check(fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			h.add(name, must(fs.ReadFile(files, name)))
		}
		return err
	}))
}

func (h haystack) add(name string, data []byte) {
	h[name] = bytes.TrimRight(data, "\x00") // preallocated space would only slow the search
	switch {
	case bytes.HasPrefix(data, []byte("PK\x03\x04")):
		for _, f := range must(zip.NewReader(bytes.NewReader(data), int64(len(data)))).File {
			h.add(name+"!"+f.Name, must(io.ReadAll(must(f.Open()))))
		}
	case bytes.HasPrefix(data, []byte("\x1f\x8b\x08")):
		h.add(name+"!gzip", must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(data))))))
	}
}

// spellings returns the ways in which text can appear inside other encoded data.
func spellings(text string) []string {
	digits := hex.EncodeToString([]byte(text))
	utf16 := strings.Join(strings.Split(text, ""), "\x00")
	inJSON := strings.Trim(string(must(json.Marshal(text))), `"`)
	all := []string{text, digits, strings.ToUpper(digits), utf16, inJSON, url.QueryEscape(text), url.PathEscape(text)}
	for skip := range 3 { // Base64 encodes groups of three bytes, and text may begin anywhere in one
		groups := []byte(text[skip : skip+(len(text)-skip)/3*3])
		all = append(all, base64.StdEncoding.EncodeToString(groups), base64.URLEncoding.EncodeToString(groups))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// find returns the sorted names of the places that have text in any spelling.
func (h haystack) find(text string) (names []string) {
	all := spellings(text)
	for name, data := range h {
		if slices.ContainsFunc(all, func(s string) bool { return bytes.Contains(data, []byte(s)) }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func TestSearchLooksThroughCompressionAndEncodings(t *testing.T) {
	const text = "needle?> in & hay"
	for _, encode := range []func([]byte) string{
		hex.EncodeToString, base64.StdEncoding.EncodeToString, base64.RawURLEncoding.EncodeToString,
	} {
		for _, before := range []string{"", "a", "ab"} {
			var packed bytes.Buffer
			w := gzip.NewWriter(&packed)
			must(io.WriteString(w, encode([]byte(before+text+"after"))))
			check(w.Close())
			h := haystack{}
			h.add("file", packed.Bytes())
			if !slices.Contains(h.find(text), "file!gzip") || h.find("something else") != nil {
				t.Errorf("wrong result for %s", h["file!gzip"])
			}
		}
	}
}
