package backup

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"
)

// An encrypted backup has its origin and size in a stanza of its age header, so that it can be pruned without its key
// or its checksum file. Every reader of that format must ignore stanzas of an unknown type.

const labelType = "oncemq-origin"

var labelPattern = regexp.MustCompile("(?m)^-> " + labelType + " (" + originPattern.String() + `) (\d{1,18})$`)

// withLabel returns recipients that also write the label of the backup in r, and a stream to read in place of r.
func withLabel(r io.Reader, recipients []age.Recipient) ([]age.Recipient, io.Reader, error) {
	var start bytes.Buffer
	s := newReader(io.TeeReader(r, &start))
	if err := s.begin(); err != nil {
		return nil, nil, err
	}
	recipients = slices.Clone(recipients)
	recipients[0] = labeller{recipients[0], fmt.Sprint(s.info.origin(), " ", int64(start.Len())+restBytes(&s.info))}
	return recipients, io.MultiReader(&start, r), nil
}

// restBytes returns the size of the blocks that follow the manifest, if all data blocks are as large as they can be.
func restBytes(info *Info) int64 {
	const fileEnd, end = blockHead + 8, blockHead + 16
	total := int64(end)
	for _, f := range info.Manifest.Files {
		blocks := (f.Bytes + dataBytes - 1) / dataBytes
		total += f.Bytes + blocks*blockHead + fileEnd
	}
	return total
}

// labeller adds the label to a recipient's stanzas. As a recipient of its own, age would refuse it beside a
// post-quantum key.
type labeller struct {
	age.Recipient
	text string
}

// WrapWithLabels implements age.RecipientWithLabels.
func (l labeller) WrapWithLabels(fileKey []byte) (stanzas []*age.Stanza, kinds []string, err error) {
	if r, ok := l.Recipient.(age.RecipientWithLabels); ok {
		stanzas, kinds, err = r.WrapWithLabels(fileKey)
	} else {
		stanzas, err = l.Wrap(fileKey)
	}
	return append(stanzas, &age.Stanza{Type: labelType, Args: strings.Fields(l.text)}), kinds, err
}

// readLabel returns the origin in the header of an encrypted file, or "", and whether the file is shorter than the
// binary form of that backup.
func readLabel(f io.ReaderAt) (origin string, isTruncated bool) {
	header, _ := readHeader(f)
	found := labelPattern.FindSubmatch(header)
	if found == nil {
		return "", false
	}
	const nonce, chunk, tag = 16, 64 << 10, 16              // the sizes in age's payload
	stream, _ := strconv.ParseInt(string(found[2]), 10, 64) // its form is checked
	size := int64(len(header)) + nonce + stream + (stream+chunk-1)/chunk*tag
	n, _ := f.ReadAt(make([]byte, 1), size-1)
	return string(found[1]), n == 0
}

// lacksContent reports whether an encrypted file has a damaged header, or too little after it to be a backup.
func lacksContent(f io.ReaderAt) bool {
	const minPayload = 128
	_, following := readHeader(f)
	return following < minPayload
}

// readHeader returns the header of an encrypted file in binary form, and how many bytes follow it in the file's first
// MiB. It returns nil and 0 if the header is damaged.
func readHeader(f io.ReaderAt) (header []byte, following int) {
	const maxRead = 1 << 20
	start, _ := io.ReadAll(io.NewSectionReader(f, 0, maxRead)) // after an error, too little is there
	header, err := age.ExtractHeader(bytes.NewReader(start))
	if err != nil {
		start, _ = io.ReadAll(armor.NewReader(bytes.NewReader(start))) // it fails where maxRead has cut the file
		header, err = age.ExtractHeader(bytes.NewReader(start))
	}
	if err != nil {
		return nil, 0
	}
	return header, len(start) - len(header)
}
