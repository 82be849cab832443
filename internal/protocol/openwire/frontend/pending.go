package frontend

// pending counts unfinished work, and runs the steps that must follow it. The zero value has none.
type pending struct {
	count int
	steps []func()
}

func (p *pending) add() { p.count++ }

func (p *pending) done() {
	p.count--
	if p.count > 0 {
		return
	}
	steps := p.steps
	p.steps = nil
	for _, step := range steps {
		step()
	}
}

// whenDone calls step as soon as no work is left.
func (p *pending) whenDone(step func()) {
	if p.count == 0 {
		step()
		return
	}
	p.steps = append(p.steps, step)
}
