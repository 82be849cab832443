package command

import "fmt"

// Rate is the value of a SettingRate: so many deliveries in a period. The zero Rate is no limit.
type Rate uint64

// The limits of a Rate's count, and of its period in ms.
const (
	MaxRateCount  = 100_000_000
	MinRatePeriod = 1000
	MaxRatePeriod = maxDelay
)

// rateCountBits is how many low bits of a Rate hold its count. The others hold its period.
const rateCountBits = 28

// maxRate is the highest valid Rate, as a number.
const maxRate = MaxRatePeriod<<rateCountBits | MaxRateCount

// NewRate returns the Rate of count deliveries in period ms. Neither may exceed its maximum.
func NewRate(count, period uint64) Rate { return Rate(period<<rateCountBits | count) }

// Count returns the number of deliveries in a period.
func (r Rate) Count() uint64 { return uint64(r) & (1<<rateCountBits - 1) }

// Period returns the length of a period in ms.
func (r Rate) Period() uint64 { return uint64(r) >> rateCountBits }

// IsValid reports whether r is zero, or has a count and a period within the limits.
func (r Rate) IsValid() bool {
	hasCount := r.Count() >= 1 && r.Count() <= MaxRateCount
	return r == 0 || (hasCount && r.Period() >= MinRatePeriod && r.Period() <= MaxRatePeriod)
}

// String returns the rate as people write it, such as 100/s or 10/5m, or 0.
func (r Rate) String() string {
	if r == 0 {
		return "0"
	}
	period := fmt.Sprint(r.Period(), "ms")
	for _, u := range []struct {
		name string
		ms   uint64
	}{{"s", 1000}, {"m", 60_000}, {"h", 3_600_000}, {"d", 86_400_000}} {
		if r.Period() == u.ms {
			period = u.name
		} else if r.Period()%u.ms == 0 {
			period = fmt.Sprint(r.Period()/u.ms, u.name)
		}
	}
	return fmt.Sprint(r.Count(), "/", period)
}
