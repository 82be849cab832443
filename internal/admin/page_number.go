package admin

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
)

// conditionNumber reads the value that a condition compares a numeric field with. A field of bytes also takes 10MiB,
// and a field of seconds 5m.
func conditionNumber(field, text string) (float64, error) {
	text = input.Unpadded(text)
	_, err := input.Number(text)
	if !errors.Is(err, input.ErrAmbiguous) {
		if n, notNumber := strconv.ParseFloat(text, 64); notNumber == nil {
			return n, nil
		}
	}
	var n float64
	switch {
	case strings.Contains(field, "bytes"):
		var size int64
		size, err = input.Size(text)
		n = float64(size)
	case strings.HasSuffix(field, "_s") && !errors.Is(err, input.ErrAmbiguous):
		d, notTime := input.Duration(text)
		n, err = d.Seconds(), notTime
	default:
		var whole uint64
		whole, err = input.Number(text)
		n = float64(whole)
	}
	if err != nil {
		return 0, fmt.Errorf("%s is a number, and %.60q is %w", field, text, err)
	}
	return n, nil
}
