package auth

import (
	"math"
	"strconv"
	"strings"
)

// iterations returns the iteration count in a server-first-message, or the highest if there are several. It
// returns 0 if there is none, which the library refuses.
func iterations(message string) int {
	most := 0
	for field := range strings.SplitSeq(message, ",") {
		digits, ok := strings.CutPrefix(field, "i=")
		if !ok {
			continue
		}
		n, err := strconv.Atoi(digits)
		if err != nil {
			return math.MaxInt
		}
		most = max(most, n)
	}
	return most
}
