package input

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

func wide(text string, order binary.ByteOrder, width int) string {
	var units any = []rune(text)
	if width == 2 {
		units = utf16.Encode([]rune(text))
	}
	b, _ := binary.Append(nil, order, units)
	return string(b)
}

func TestEveryEncodingGivesTheSameText(t *testing.T) {
	// It is longer than every buffer, so characters and line breaks straddle their ends.
	want := strings.Repeat("a: Köln \U0001F600\n\n", 5000)
	crlf := strings.ReplaceAll(want, "\n", "\r\n")
	for name, saved := range map[string]string{
		"clean": want, "CRLF": crlf,
		"marks":    "\ufeff\ufeff" + strings.Replace(want, "\n", "\n\ufeff", 1),
		"UTF-16LE": wide("\ufeff"+crlf, binary.LittleEndian, 2),
		"UTF-16BE": wide("\ufeff"+crlf, binary.BigEndian, 2),
	} {
		if got, err := Read(strings.NewReader(saved), 1<<20); err != nil || string(got) != want {
			t.Errorf("%s: %.40q, %v", name, got, err)
		}
		lines := NewLines(iotest.OneByteReader(strings.NewReader(saved)), 100)
		for _, want := range []string{"a: Köln \U0001F600", "", "a: Köln \U0001F600"} {
			if got, err := lines.Next(); err != nil || string(got) != want {
				t.Errorf("%s, byte by byte: %q, %v; want %q", name, got, err, want)
			}
		}
	}
}

func TestPEMLosesNoBlockSilently(t *testing.T) {
	const block = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	asUTF16 := wide("\ufeff"+block, binary.LittleEndian, 2)
	convertedTwice := strings.ReplaceAll(block, "\n", "\r\r\n")
	for _, saved := range []string{asUTF16, "K\xf6ln\n" + block, convertedTwice, block + "\x00"} {
		if got, err := PEM(strings.NewReader(saved), 1000); err != nil || !strings.Contains(string(got), block) {
			t.Errorf("%q: %q, %v", saved, got, err)
		}
	}
	for saved, want := range map[string]string{
		block + strings.ReplaceAll(block, "\n", "\r"): "line 4: not UTF-8 text: it has a CR without an LF",
		block + asUTF16: "line 4: not UTF-8 text: it has zero bytes",
		strings.Replace(asUTF16, "A\x00A", "\x00\xd8A", 1): "line 2: not UTF-8 text: it has half of a UTF-16 character",
	} {
		if _, err := PEM(strings.NewReader(saved), 1000); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %s", saved, err, want)
		}
	}
}

func TestReplacementCharacterInUTF8IsText(t *testing.T) {
	for _, saved := range []string{"a\ufffd\n", "\ufeffa\ufffd\n"} {
		if got, err := Read(strings.NewReader(saved), 100); err != nil || string(got) != "a\ufffd\n" {
			t.Errorf("%q: %q, %v", saved, got, err)
		}
	}
}

func TestCorruptTextIsRefusedWithItsLine(t *testing.T) {
	head := wide("\ufeffa\nb", binary.LittleEndian, 2)
	for saved, wantText := range map[string]string{
		"a\nK\xf6ln\n":                            "line 2: not UTF-8 at column 2",
		"a\nb\rc\n":                               "line 2: not UTF-8 text: it has a CR without an LF",
		wide("a\n", binary.LittleEndian, 2):       "line 1: not UTF-8 text: it has zero bytes",
		wide("\ufeffa\n", binary.LittleEndian, 4): "line 1: not UTF-8 text: it has zero bytes",
		"a\n" + head:                              "line 2: not UTF-8 text: it has zero bytes",
		head + "\x3d\xd8c\x00":                    "line 2: not UTF-8", // half a surrogate pair
		head + "c":                                "line 2: not UTF-8", // half a code unit
	} {
		_, err := Read(strings.NewReader(saved), 100)
		if !errors.Is(err, ErrEncoding) || !strings.Contains(err.Error(), wantText) {
			t.Errorf("%q: %v; want %s", saved, err, wantText)
		}
	}
}

func TestEndlessInputIsRefusedAtTheLimit(t *testing.T) {
	for name, read := range map[string]func(io.Reader) error{
		"Read":     func(r io.Reader) error { _, err := Read(r, 64<<10); return err },
		"Lines":    func(r io.Reader) error { _, err := NewLines(r, 64<<10).Next(); return err },
		"Password": func(r io.Reader) error { _, err := Password(r); return err },
		"Token":    func(r io.Reader) error { _, err := Token(r); return err },
	} {
		given := 0
		err := read(readerFunc(func(p []byte) (int, error) {
			given += len(p)
			return copy(p, strings.Repeat("x", len(p))), nil
		}))
		if err == nil || !strings.Contains(err.Error(), "limit of 64 KiB") || given > 200<<10 {
			t.Errorf("%s: %v, after %d bytes", name, err, given)
		}
	}
	if _, err := Read(strings.NewReader("1234"), 4); err != nil {
		t.Errorf("exactly the limit: %v", err)
	}
}

func TestBlockedReadEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, err := Read(Interruptible(ctx, readerFunc(func([]byte) (int, error) {
		cancel()
		<-t.Context().Done()
		return 0, io.EOF
	})), 10)
	if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestSecrets(t *testing.T) {
	for saved, want := range map[string][2]string{
		"s3 cret":                   {"s3 cret", "s3 cret"},
		"\ufeff\r\n 'sé#' \r\n\xff": {" 'sé#' ", "sé#"},
		wide("\ufeffsé\r\n", binary.LittleEndian, 2): {"sé", "sé"},
	} {
		password, err := Password(strings.NewReader(saved))
		token, err2 := Token(strings.NewReader(saved))
		if err != nil || err2 != nil || [2]string{password, token} != want {
			t.Errorf("%q: %q, %q, %v, %v; want %q", saved, password, token, err, err2, want)
		}
	}
	if _, err := Token(strings.NewReader(" \n")); !errors.Is(err, ErrNoSecret) {
		t.Errorf("blank file: %v", err)
	}
	if _, err := Password(strings.NewReader("hunter\xe9")); err == nil || strings.Contains(err.Error(), "hunter") {
		t.Errorf("Latin-1: %v", err)
	}
}

func TestPath(t *testing.T) {
	t.Setenv("HOME", "/home/u")
	t.Chdir(t.TempDir())
	for _, odd := range []string{"~/old", "spaced "} {
		if err := os.MkdirAll(filepath.FromSlash(odd), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for text, want := range map[string]string{
		"~/mq": "/home/u/mq", ` "~/m q" `: "/home/u/m q", "a/~": "a/~", "-": "-", "": "",
		"~/old": "/home/u/old", "./~/old": "./~/old", "spaced ": "spaced",
	} {
		if got, err := Path(text); err != nil || got != want {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
	if _, err := Path("~no-such-user/x"); err == nil || !strings.Contains(err.Error(), "full path") {
		t.Errorf("unknown user: %v", err)
	}
}

func TestJSONErrorsNameNoGoType(t *testing.T) {
	type inner struct {
		Is uint8 `json:"is"`
	}
	for text, wantText := range map[string]string{
		`{"value":"x"}`:                   `"value" must be an object with the keys is, not a JSON string`,
		`{"value":{"is":300}}`:            `"value.is" must be a whole number from 0 to 255`,
		`{"body":1}`:                      `no key "body" here; the keys are value {is}, text`,
		`[]`:                              "not a JSON list",
		`{"text":`:                        "incomplete",
		`{'text':1}`:                      "not valid JSON at byte 2",
		`{} {}`:                           "unexpected data",
		`{"text":"\ud83dx"}`:              "half a character",
		`{"text":"\ud83d\ude00 \\ud83d"}`: "",
	} {
		var into struct {
			Value *inner `json:"value"`
			Text  string `json:"text"`
		}
		err := JSON([]byte(text), &into)
		if (err == nil) != (wantText == "") || err != nil && !strings.Contains(err.Error(), wantText) {
			t.Errorf("%s: %v; want %s", text, err, wantText)
		}
	}
}
