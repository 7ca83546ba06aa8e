package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// MaxRules limits the rules of one conversion, because each is compared with all others.
const MaxRules = 2000

// maxListedLocations limits the source locations that the reason of a rule lists.
const maxListedLocations = 3

// Rule is a rule of a policy, with the keys that a conversion sets.
type Rule struct {
	Match        string             `json:"match" yaml:"match"`
	Why          string             `json:"why" yaml:"why"`
	Requirement  lease.Requirement  `json:"requirement,omitempty" yaml:"requirement,omitempty"`
	Capacity     int                `json:"capacity,omitempty" yaml:"capacity,omitempty"`
	Mode         lease.Mode         `json:"mode,omitempty" yaml:"mode,omitempty"`
	OnUncleanEnd lease.OnUncleanEnd `json:"on_unclean_end,omitempty" yaml:"on_unclean_end,omitempty"`
	Supersedable bool               `json:"supersedable,omitempty" yaml:"supersedable,omitempty"`
	Cleanup      bool               `json:"supersede_cleanup,omitempty" yaml:"supersede_cleanup,omitempty"`
	QueueLimit   int                `json:"queue_limit,omitempty" yaml:"queue_limit,omitempty"`
	WaitTimeout  string             `json:"wait_timeout,omitempty" yaml:"wait_timeout,omitempty"`
}

// patternUsage collects the settings of all locks with one scope pattern.
type patternUsage struct {
	Want         // the first one, with the smallest capacity
	pattern      string
	locations    []Position
	modes        []lease.Mode
	overlapNoted bool // a note says that another rule limits some of its names
	deployment   *Job // the first job that deploys under it; nil: none
	hasCancels   bool // a newer run can stop one of its jobs
	blocks       bool // its scopes are blocked after an unclean end
}

// buildRules returns one rule for all scopes of the system, and one for each pattern. The last rule
// that matches wins, so those that admit fewer holders come later, and fixed names come last.
func (p *Plan) buildRules() ([]Rule, error) {
	uses := p.groupUsageByPattern()
	if len(uses) == 0 {
		return []Rule{}, nil
	}
	if len(uses) > MaxRules {
		return nil, uses[MaxRules].At.Errorf("the files have %d groups, must have at most %d; convert fewer files at once", len(uses), MaxRules)
	}
	p.chooseBlockingPatterns(uses)
	out := []Rule{p.buildCatchAllRule(uses[0].At)}
	slices.SortStableFunc(uses, func(a, b *patternUsage) int { return cmp.Compare(b.ruleOrderRank(), a.ruleOrderRank()) })
	for i, u := range uses {
		p.noteOverlap(u, uses[:i])
		out = append(out, u.toRule())
	}
	return out, nil
}

// buildCatchAllRule allows the waits and modes of all generated commands. It also matches names
// that were shortened.
func (p *Plan) buildCatchAllRule(first Position) Rule {
	r := Rule{Match: p.System.scopePrefix(p.Tenant) + "*", Why: fmt.Sprintf("the longest wait of all converted jobs, the first at %s", first)}
	longest := p.Wait
	for _, j := range p.Jobs {
		for _, l := range j.Locks {
			longest, r.Supersedable = max(longest, l.Wait), r.Supersedable || l.canSupersede()
			r.Cleanup = r.Cleanup || l.mayCancel() // as after a cancel by the CI system
		}
	}
	r.WaitTimeout = timetext.Short(longest)
	return r
}

// groupUsageByPattern merges the wants of all locks by their pattern.
func (p *Plan) groupUsageByPattern() []*patternUsage {
	var out []*patternUsage
	byPattern := map[string]*patternUsage{}
	add := func(w Want, mode lease.Mode) *patternUsage {
		w.Capacity = max(w.Capacity, 1)
		pattern := p.Pattern(w.Name)
		u := byPattern[pattern]
		if u == nil {
			u = &patternUsage{Want: w, pattern: pattern}
			byPattern[pattern], out = u, append(out, u)
		}
		p.mergeIntoUsage(u, w, mode)
		return u
	}
	for _, j := range p.Jobs {
		for _, l := range j.Locks {
			for _, w := range l.Wants {
				if j.Kind != GiveBack {
					add(w, l.Mode).recordJob(&j)
				}
			}
		}
	}
	for _, w := range p.Pools {
		add(w, lease.ModeQueue)
	}
	return out
}

func (p *Plan) mergeIntoUsage(u *patternUsage, w Want, mode lease.Mode) {
	if w.Capacity != u.Capacity {
		p.Notef(w.At, "%s admits %d at once here, and %d at %s; a scope has one capacity, so the rule has the smaller one", w.Setting, w.Capacity, u.Capacity, u.At)
	}
	if w.Capacity < u.Capacity {
		u.Capacity, u.At = w.Capacity, w.At
	}
	u.QueueLimit = max(u.QueueLimit, w.QueueLimit)
	if len(u.locations) <= maxListedLocations && !slices.Contains(u.locations, w.At) {
		u.locations = append(u.locations, w.At)
	}
	if !slices.Contains(u.modes, mode) {
		u.modes = append(u.modes, mode)
		if len(u.modes) > 1 && slices.Contains(u.modes, lease.ModeQueue) {
			p.Notef(w.At, "%s has another mode here than at %s; jobs that only queue have no --ordinal, so an older run can replace them", w.Setting, u.locations[0])
		}
	}
}

// recordJob records what a job under the pattern means for its policy after an unclean end.
func (u *patternUsage) recordJob(j *Job) {
	u.hasCancels = u.hasCancels || j.mayBeCancelled()
	if u.deployment == nil && j.Work.Deploys {
		u.deployment = j
	}
}

// ruleOrderRank is higher for rules that come earlier.
func (u *patternUsage) ruleOrderRank() int {
	if u.isLiteral() {
		return 0
	}
	return u.Capacity
}

// noteOverlap adds one note for each earlier rule whose capacity u changes for some names.
func (p *Plan) noteOverlap(u *patternUsage, earlier []*patternUsage) {
	for _, other := range earlier {
		if !other.overlapNoted && other.Capacity != u.Capacity && scope.Overlap(u.pattern, other.pattern) {
			other.overlapNoted = true
			p.Notef(other.At, "%s admits %d at once, but the limit of %d from %s counts for the names that also match %s", other.Setting, other.Capacity, u.Capacity, u.At, u.pattern)
		}
	}
}

// toRule sets the mode only if all locks agree. Each command has its own --mode anyway.
func (u *patternUsage) toRule() Rule {
	var places []string
	for _, at := range u.locations[:min(len(u.locations), maxListedLocations)] {
		places = append(places, at.String())
	}
	r := Rule{Match: u.pattern, Why: u.Setting + " at " + strings.Join(places, ", "), Requirement: lease.Exclusive, QueueLimit: u.QueueLimit}
	if len(u.locations) > maxListedLocations {
		r.Why += " and more"
	}
	if u.blocks {
		r.OnUncleanEnd = lease.ReconcileAfter
		r.Why += "; a deployment that may be half done blocks the next one"
	}
	if u.Capacity > 1 {
		r.Requirement, r.Capacity = "", u.Capacity
	}
	if len(u.modes) == 1 {
		r.Mode = u.modes[0]
	}
	return r
}
