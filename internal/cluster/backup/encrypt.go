package backup

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"filippo.io/age/armor"
)

// ageIntro starts every binary file in the format of age.
const ageIntro = "age-encryption.org/"

// ErrNoKey is wrapped by the error for an encrypted backup that none of the given identities opens.
var ErrNoKey = errors.New("the backup is encrypted")

// readInto reads a whole stream into t, and copies it to w. The copy is encrypted if there are recipients.
func readInto(w io.Writer, r io.Reader, t target, recipients []age.Recipient) (Info, error) {
	if len(recipients) == 0 {
		return read(io.TeeReader(r, w), t)
	}
	recipients, r, err := withLabel(r, recipients)
	if err != nil {
		return Info{}, err
	}
	encrypter, err := age.Encrypt(w, recipients...)
	if err != nil {
		return Info{}, fmt.Errorf("encrypting the backup: %w", err)
	}
	info, err := read(io.TeeReader(r, encrypter), t)
	if err != nil {
		return info, err // without its last chunk, the copy cannot pass for a complete one
	}
	return info, encrypter.Close()
}

// Decrypt returns the backup stream in r, and whether r is encrypted. It returns ErrNoKey, or an error about the
// header. Changes after the header make the stream's Read fail.
func Decrypt(r io.Reader, identities []age.Identity) (stream io.Reader, encrypted bool, err error) {
	buffered := bufio.NewReader(r)
	start, err := buffered.Peek(len(armor.Header))
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, false, fmt.Errorf("reading the backup: %w", err)
	case string(start) == armor.Header:
		stream = armor.NewReader(buffered)
	case bytes.HasPrefix(start, []byte(ageIntro)):
		stream = buffered
	default:
		return buffered, false, nil
	}
	if len(identities) == 0 {
		return nil, true, fmt.Errorf("%w: name the file of its private key with --identity", ErrNoKey)
	}
	stream, err = age.Decrypt(stream, identities...)
	if _, wrongKey := errors.AsType[*age.NoIdentityMatchError](err); wrongKey {
		return nil, true, fmt.Errorf("%w, but not for a key in the file of --identity", ErrNoKey)
	}
	if err != nil {
		return nil, true, fmt.Errorf("decrypting the backup: %w", err)
	}
	return stream, true, nil
}
