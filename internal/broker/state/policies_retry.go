package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The setting retry-for stands for values of the settings in command.RetrySettings. They count as part of its policy.
// An address without retry-for, max-failures and redelivery-delay follows the default schedule: ten attempts at once,
// and then those of retry-for=1h. With only one of the last two, the default supplies the other half.

// retryForBackoff is the back-off that retry-for supplies.
var retryForBackoff = redelivery{delay: 1000, multiplier: 200, maxDelay: 60_000, jitter: 20}

// defaultRetryTime is the time in ms that the pauses of the default schedule fill.
const defaultRetryTime = 3_600_000

// completeRetries sets the rules that follow from the retry settings in applying, or from their absence.
func (pt *policyTable) completeRetries(r *rules, applying []*policy) {
	var values []command.PolicyValue
	for _, p := range applying {
		values = append(values, p.values...)
	}
	if r.retryFor != 0 {
		for _, o := range suppliedByRetryFor(applying) {
			r.set(&o.PolicyValue)
		}
	}
	r.completeSchedule(values, pt.cluster.level.number)
	r.keepsOrder = (r.plansRetries && pt.cluster.has(command.RetriesKeepOrder)) ||
		pt.cluster.has(command.SettingsKeepSafeRetries)
	if r.holdsFailed { // otherwise a prefetched message would pass the failed one
		r.serial, r.keepsOrder = true, true
	}
}

// completeSchedule supplies what the retry settings among values leave out, as that feature level does.
func (r *rules) completeSchedule(values []command.PolicyValue, level uint32) {
	has := func(setting command.Setting) bool {
		return slices.ContainsFunc(values, func(v command.PolicyValue) bool { return v.Setting == setting })
	}
	hasLimit, hasDelay := has(command.MaxFailures), has(command.RedeliveryDelay)
	switch {
	case has(command.RetryFor), !command.DefaultBackOff.In(level):
		r.plansRetries = r.retryFor != 0
	case !hasLimit && !hasDelay:
		r.setDefaultSchedule(values)
		r.plansRetries = true
	case !command.SettingsKeepSafeRetries.In(level):
	case !hasDelay:
		limit := r.maxFailures
		r.setDefaultSchedule(values)
		r.maxFailures, r.plansRetries = limit, limit != 0
	case !hasLimit && r.redelivery.delay != 0:
		r.maxFailures, r.plansRetries = max(r.redelivery.attemptsIn(defaultRetryTime), redeliveryLimit), true
	}
}

// setDefaultSchedule lets the retry settings among values shape the pauses. Later ones win.
func (r *rules) setDefaultSchedule(values []command.PolicyValue) {
	r.redelivery = retryForBackoff
	for i := range values {
		if slices.Contains(command.RetrySettings, values[i].Setting) {
			r.set(&values[i])
		}
	}
	r.redelivery.atOnce = redeliveryLimit - 1
	r.maxFailures = r.redelivery.atOnce + r.redelivery.attemptsIn(defaultRetryTime)
}

// groupsWait reports whether the groups of a wait while one of their messages is in back-off.
func (pt *policyTable) groupsWait(a *address) bool { return pt.serial(a) || pt.rulesOf(a).keepsOrder }

// awaitsRetry reports whether s delivers nothing, because it is exclusive and a failed message is in back-off.
func (pt *policyTable) awaitsRetry(s *subscription) bool {
	return s.retries != nil && s.retries.afterFailure.Len() > 0 && pt.exclusive(s) && pt.rulesOf(s.address).keepsOrder
}

// sharesTime reports whether s limits the time of its retries; see dispatcher_share.go.
func (pt *policyTable) sharesTime(s *subscription) bool {
	r := pt.rulesOf(s.address)
	return (r.pacesRetries() || pt.cluster.has(command.WorkersShareGroups)) && !r.exclusive &&
		pt.cluster.has(command.RetriesShareTime)
}

// pacesRetries reports whether the retries of all consumers share time. Otherwise a policy names both the attempts and
// the pauses, as other brokers do, and only a worker with several handlers lets new messages pass a due retry.
func (r *rules) pacesRetries() bool { return r.serial || r.plansRetries || r.redelivery.atOnce > 0 }

// holdsForBounced reports whether dispatcher.passesOver may be true for links of s.
func (pt *policyTable) holdsForBounced(s *subscription) bool {
	return s.retries.hasBounced() && pt.sharesTime(s)
}

// suppliedByRetryFor returns the settings that take their values from retry-for. applying lists the policies of an
// address, least specific first.
func suppliedByRetryFor(applying []*policy) []Origin {
	var r rules
	var pattern string
	var explicit []command.Setting // those of the last policy with retry-for, and of the more specific ones
	for _, p := range applying {
		if slices.ContainsFunc(p.values, func(v command.PolicyValue) bool { return v.Setting == command.RetryFor }) {
			r.redelivery = retryForBackoff
			pattern = p.pattern
			explicit = nil
		}
		for i := range p.values {
			r.set(&p.values[i])
			explicit = append(explicit, p.values[i].Setting)
		}
	}
	if r.retryFor == 0 {
		return nil
	}
	backoff := r.redelivery
	backoff.delay = cmp.Or(backoff.delay, retryForBackoff.delay) // no number of immediate attempts fills a time
	if !slices.Contains(explicit, command.MaxRedeliveryDelay) {
		backoff.maxDelay = max(backoff.maxDelay, backoff.delay)
	}
	var supplied []Origin
	for _, v := range []command.PolicyValue{
		{Setting: command.MaxFailures, Number: backoff.attemptsIn(r.retryFor)},
		{Setting: command.RedeliveryDelay, Number: backoff.delay},
		{Setting: command.RedeliveryMultiplier, Number: backoff.multiplier},
		{Setting: command.MaxRedeliveryDelay, Number: backoff.maxDelay},
		{Setting: command.RedeliveryJitter, Number: backoff.jitter},
	} {
		if !slices.Contains(explicit, v.Setting) {
			supplied = append(supplied, Origin{v, pattern})
		}
	}
	return supplied
}

// attemptsIn returns the least number of attempts whose delays, without jitter, add up to ms. r.delay must not be 0.
func (r *redelivery) attemptsIn(ms uint64) uint64 {
	attempts := uint64(1)
	delay := min(r.delay, r.limit())
	for ms > delay && r.grow(delay) != delay {
		attempts++
		ms -= delay
		delay = r.grow(delay)
	}
	return min(attempts+(ms+delay-1)/delay, command.MaxFailures.Info().Max)
}

// RetrySchedule describes what happens to a message that fails at every attempt. Times are in ms, without jitter.
type RetrySchedule struct {
	// Attempts is 0 if there is no limit.
	Attempts uint64
	// AtOnce is how many attempts are followed by no pause, before those of Delays begin.
	AtOnce uint64
	// Delays lists the pauses between attempts for as long as they grow. Any further ones equal the last.
	Delays []uint64
	// Total is the sum of all pauses, at most 100 years. It means nothing if Attempts is 0.
	Total uint64
}

// ScheduleOf returns the schedule of an address that has the settings of View.PolicyOf, at a feature level.
func ScheduleOf(level uint32, settings []command.PolicyValue) RetrySchedule {
	r := defaultRules
	for i := range settings {
		r.set(&settings[i])
	}
	r.completeSchedule(settings, level)
	if r.maxFailures != 0 && r.maxFailures <= r.redelivery.atOnce+1 {
		return RetrySchedule{Attempts: r.maxFailures} // it ends before its first pause
	}
	schedule := RetrySchedule{Attempts: r.maxFailures, AtOnce: r.redelivery.atOnce}
	delay := min(r.redelivery.delay, r.redelivery.limit())
	for left := r.maxFailures - schedule.AtOnce - 1; left > 0 && delay > 0; left-- { // without a limit, left wraps around
		schedule.Delays = append(schedule.Delays, delay)
		if r.redelivery.grow(delay) == delay {
			schedule.Total += delay * min(left, 100*maxBackoff/delay)
			break
		}
		schedule.Total += delay
		delay = r.redelivery.grow(delay)
	}
	schedule.Total = min(schedule.Total, 100*maxBackoff)
	return schedule
}
