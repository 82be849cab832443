package backup

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"
)

// An encrypted backup names its origin in a stanza of its age header, so that it can be pruned without its key or its
// checksum file. Every reader of that format must ignore stanzas of an unknown type.

const labelType = "oncemq-origin"

var labelPattern = regexp.MustCompile("(?m)^-> " + labelType + " (" + originPattern.String() + ")$")

// withLabel returns recipients that also write the origin of the backup in r, and a stream to read in place of r.
func withLabel(r io.Reader, recipients []age.Recipient) ([]age.Recipient, io.Reader, error) {
	var start bytes.Buffer
	s := newReader(io.TeeReader(r, &start))
	if err := s.begin(); err != nil {
		return nil, nil, err
	}
	recipients = slices.Clone(recipients)
	recipients[0] = labeller{recipients[0], s.info.origin()}
	return recipients, io.MultiReader(&start, r), nil
}

// labeller adds the origin to a recipient's stanzas. As a recipient of its own, age would refuse it beside a
// post-quantum key.
type labeller struct {
	age.Recipient
	origin string
}

// WrapWithLabels implements age.RecipientWithLabels.
func (l labeller) WrapWithLabels(fileKey []byte) (stanzas []*age.Stanza, kinds []string, err error) {
	if r, ok := l.Recipient.(age.RecipientWithLabels); ok {
		stanzas, kinds, err = r.WrapWithLabels(fileKey)
	} else {
		stanzas, err = l.Wrap(fileKey)
	}
	return append(stanzas, &age.Stanza{Type: labelType, Args: strings.Fields(l.origin)}), kinds, err
}

// readLabel returns the origin in the header of an encrypted file, or "".
func readLabel(f io.ReaderAt) string {
	const maxHeader = 1 << 20
	header, err := age.ExtractHeader(io.NewSectionReader(f, 0, maxHeader))
	if err != nil {
		header, _ = age.ExtractHeader(armor.NewReader(io.NewSectionReader(f, 0, maxHeader))) // nil if it is damaged
	}
	if found := labelPattern.FindSubmatch(header); found != nil {
		return string(found[1])
	}
	return ""
}
