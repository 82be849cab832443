package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// retryAfter is the outcome with which a worker asks for another attempt in ms.
func retryAfter(ms int64) command.Disposition {
	var m msgcodec.MapBuilder
	m.Long(forward.DeliveryDelay, ms)
	m.Text(annotationLastError, "busy")
	return command.Disposition{Outcome: command.Modified, Annotations: m.Bytes()}
}

func TestNamedTimeActsOnceAndCountsNoFailure(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.post("q", "/m")
		p.finish("m", retryAfter(hour))
		p.policy("q", number(command.MaxFailures, 1), number(command.RetryFor, 1000))
		p.tick(hour - 1)
		p.wantDepth("q", 1, 0)
		p.tick(1)
		e := p.one(command.EffectDeliver)
		if overlay := msgcodec.Encoded(e.Overlay); e.Count != 0 || overlay.Lookup(forward.DeliveryDelay) != nil {
			p.Errorf("the delivery has the count %d and the annotations %q", e.Count, overlay)
		}
		p.finish("m", command.Disposition{Outcome: command.Released})

		var m msgcodec.MapBuilder
		m.Timestamp(forward.DeliveryTime, p.wall+500)
		p.finish("m", command.Disposition{Outcome: command.Modified, Annotations: m.Bytes()})
		p.tick(499)
		p.wantDepth("q", 1, 0)
		p.tick(1)
		p.wantDispatched("1:m")
	})
}

func TestNamedTimeNeedsLevel9(t *testing.T) {
	p := newBrokerAt(t, command.Level8).connect(1, "p")
	p.receiver(1, "q", 100)
	p.post("q", "/m")
	p.finish("m", retryAfter(hour))
	ref := p.refOf("m")
	p.finalize()
	p.settle(1, command.Released, ref) // the annotation that level 8 has stored means nothing
	p.finish("m", retryAfter(hour))
	p.wantDispatched()
}

func TestRetryForYieldsOnlyToTheSameOrAMoreSpecificPattern(t *testing.T) {
	type values = []command.PolicyValue
	forHour, seven := number(command.RetryFor, hour), number(command.MaxFailures, 7)
	for _, c := range []struct {
		general, specific values
		want              string
	}{
		{nil, nil, "{75 9 [1000 2000 4000 8000 16000 32000 60000] 3603000}"},
		{values{number(command.MaxFailures, 10)}, nil, "{10 0 [] 0}"},
		{nil, values{retryInHour}, "{10 0 [3600000] 32400000}"},
		{nil, values{number(command.RetryFor, 0)}, "{10 0 [] 0}"},
		{nil, values{number(command.RetryFor, 3000)}, "{3 0 [1000 2000] 3000}"},
		{values{seven, retryInHour}, values{forHour}, "{66 0 [1000 2000 4000 8000 16000 32000 60000] 3603000}"},
		{values{forHour}, values{seven}, "{7 0 [1000 2000 4000 8000 16000 32000] 63000}"},
		{nil, values{seven, forHour}, "{7 0 [1000 2000 4000 8000 16000 32000] 63000}"},
		{nil, values{number(command.RedeliveryDelay, hour/4), forHour}, "{5 0 [900000] 3600000}"},
		{nil, values{number(command.MaxRedeliveryDelay, 500), forHour}, "{7201 0 [500] 3600000}"},
		{nil, values{number(command.RedeliveryDelay, 0), forHour}, "{66 0 [] 0}"},
		{values{seven, forHour}, values{number(command.RetryFor, 0)}, "{7 0 [] 0}"},
	} {
		b := newBroker(t)
		b.policy("#", c.general...)
		b.policy("q", c.specific...)
		var settings values
		for _, origin := range b.m.PolicyOf("q") {
			settings = append(settings, origin.PolicyValue)
		}
		if got := fmt.Sprint(ScheduleOf(command.Level, settings)); got != c.want {
			t.Errorf("%v under %v gives %s, want %s", c.specific, c.general, got, c.want)
		}
	}
}

func TestRetryForFillsItsTimeAndIsNoLoop(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", serialGroups, number(command.RetryFor, hour))
	p.receiver(1, "q", 100)
	p.post("q", "a/a1", "a/a2")
	began := p.wall
	for p.finish("a1", failedAttempt); len(p.refs()) == 0; p.finish("a1", failedAttempt) {
		for _, problem := range p.m.Problems(p.wall) {
			if problem.Kind != ProblemBehind && problem.Kind != ProblemFailing {
				t.Fatalf("after %d ms: %+v", p.wall-began, problem)
			}
		}
		p.tick(p.m.Retries("q").Describe(RetryPlace{}, 1, 0)[0].Due - p.wall)
	}
	p.wantDispatched("1:a2")
	if took := p.wall - began; took < hour*9/10 || took > hour*11/10 {
		t.Errorf("a dead letter after %d ms", took)
	}
}
