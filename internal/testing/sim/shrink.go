package sim

import (
	"maps"
	"strings"
)

// Shrink minimizes a failing simulation. It skips faults one at a time, and then drops clients from the end,
// for as long as the same checker still fails. It returns the smallest Config and its Result. A run without
// violations is returned unchanged.
func Shrink(cfg Config) (Config, *Result) {
	best := Run(cfg)
	if len(best.Violations) == 0 {
		return cfg, best
	}
	checker, _, _ := strings.Cut(best.Violations[0], ":")
	try := func(smaller Config) bool {
		r := Run(smaller)
		if !r.found(checker) {
			return false
		}
		cfg, best = smaller, r
		return true
	}
	for i := range best.Planned {
		if cfg.Skip[i] {
			continue
		}
		smaller := cfg
		smaller.Skip = maps.Clone(cfg.Skip)
		if smaller.Skip == nil {
			smaller.Skip = map[int]bool{}
		}
		smaller.Skip[i] = true
		try(smaller)
	}
	for jobs := best.Clients - 1; jobs > 0; jobs-- {
		smaller := cfg
		smaller.Jobs = jobs
		if !try(smaller) {
			break
		}
	}
	return cfg, best
}

// found reports whether the named checker found a violation.
func (r *Result) found(checker string) bool {
	for _, v := range r.Violations {
		if strings.HasPrefix(v, checker+":") {
			return true
		}
	}
	return false
}
