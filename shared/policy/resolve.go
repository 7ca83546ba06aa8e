package policy

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Request describes an operation and the scopes that it needs. Empty
// fields leave it to the policies.
type Request struct {
	Operation     lease.Operation
	ScopeRequests []ScopeRequest
	Mode          lease.Mode
	Priority      int
	Wait          *time.Duration // nil: as long as the policies let it; 0: not at all
}

// ScopeRequest is a number of units of one scope; 0 is 1.
type ScopeRequest struct {
	Scope scope.Scope
	Units int
}

// Resolution is what applies to a request as a whole. It is decided once, before
// the request is enqueued, and does not change when the policy does (FC-39).
type Resolution struct {
	Operation    lease.Operation `json:"operation,omitempty"`
	Version      uint64          `json:"version"` // of the policy
	Mode         lease.Mode      `json:"mode"`
	Priority     int             `json:"priority"`
	Wait         time.Duration   `json:"wait"`
	Supersedable bool            `json:"supersedable"`          // a newer request may take its place
	Replaceable  bool            `json:"replaceable,omitempty"` // by its own mode, while it waits
	Scopes       []Decision      `json:"scopes"`                // in lock order, each once
}

// Decision is what a request needs of one scope, and why.
type Decision struct {
	Scope        scope.Scope       `json:"scope"`
	Requirement  lease.Requirement `json:"requirement"`
	Units        int               `json:"units"` // 0: it takes none, and runs beside others
	Of           int               `json:"of"`    // units that there are
	Mode         lease.Mode        `json:"mode"`
	MaxPriority  int               `json:"max_priority"`
	MaxWait      time.Duration     `json:"max_wait"`
	Supersedable bool              `json:"supersedable"`
	PassFor      time.Duration     `json:"pass_for,omitempty"` // how long requests for this scope alone may pass a waiting set
	// Why says for requirement, mode, max_priority, wait_timeout and supersedable
	// what decided, for pass_for if a rule sets it, and for confine if a rule requires it.
	Why map[string]string `json:"why"`
	// SetValues has the keys that the configuration sets. Only a preview fills it, because Resolve runs for each request.
	SetValues []Value `json:"set_values,omitempty"`
}

// InvalidError says which part of a request its scopes do not admit.
type InvalidError struct {
	Field   string
	Value   string
	Allowed string
}

func (e *InvalidError) Error() string {
	return fmt.Sprintf("%s %.200q: %s", e.Field, e.Value, e.Allowed)
}

// Resolve decides what r needs. It fails with *InvalidError.
func Resolve(find func(scope.Scope) Found, r Request) (Resolution, error) {
	out := Resolution{Operation: r.Operation, Priority: r.Priority, Supersedable: true}
	if r.Mode != "" && !slices.Contains(lease.Modes(), r.Mode) {
		return out, &InvalidError{"mode", string(r.Mode), "must be " + lease.ModeNames()}
	}
	if len(r.ScopeRequests) == 0 {
		return out, &InvalidError{"scopes", "", "must name at least one"}
	}
	for _, a := range mergeDuplicateScopes(r.ScopeRequests) {
		f := find(a.Scope)
		d := decideForScope(f, a, r)
		out.Version = f.Policy.Version
		out.Supersedable = out.Supersedable && d.Supersedable
		out.Scopes = append(out.Scopes, d)
	}
	out.Mode = leastDisruptiveMode(out.Scopes)
	out.Replaceable = out.Mode == lease.ModeLatest && !r.Operation.Final()
	return out, out.applyPriorityAndWaitLimits(r)
}

// mergeDuplicateScopes merges what an operation requests twice: a workflow and the one that it
// calls may name the same group (FC-33).
func mergeDuplicateScopes(requests []ScopeRequest) []ScopeRequest {
	requests = slices.Clone(requests)
	slices.SortStableFunc(requests, func(a, b ScopeRequest) int { return a.Scope.ID().Compare(b.Scope.ID()) })
	var out []ScopeRequest
	for _, a := range requests {
		if last := len(out) - 1; last >= 0 && out[last].Scope == a.Scope {
			out[last].Units = max(out[last].Units, a.Units)
			continue
		}
		out = append(out, a)
	}
	return out
}

func decideForScope(f Found, a ScopeRequest, r Request) Decision {
	k := a.Scope.Kind()
	d := Decision{
		Scope:        a.Scope,
		Requirement:  f.Policy.Requirement,
		Mode:         f.Policy.Mode,
		Supersedable: f.Policy.Supersedable,
		MaxPriority:  f.Policy.MaxPriority,
		MaxWait:      f.Policy.WaitTimeout,
		Why:          map[string]string{},
	}
	for _, key := range []string{"requirement", "mode", "supersedable", "max_priority", "wait_timeout"} {
		d.Why[key] = f.Of(key, k)
	}
	if from, set := f.From["pass_for"]; set {
		d.PassFor, d.Why["pass_for"] = f.Policy.PassFor, from
	}
	if f.Policy.ConfinedOnly {
		d.Why["confine"] = f.From["confine"]
	}
	if r.Mode != "" {
		d.Mode, d.Why["mode"] = r.Mode, "the request"
	}
	if r.Operation.Final() {
		d.Supersedable, d.Why["supersedable"] = false, fmt.Sprintf("%s is never superseded", r.Operation)
	}
	if d.Mode == lease.ModeAllowParallel {
		d.applyAllowParallel(f)
	}
	if d.Requirement == lease.Exclusive || d.Requirement == lease.Capacity {
		d.Units, d.Of = max(a.Units, 1), f.Policy.Slots()
	}
	return d
}

// applyAllowParallel lets the request run beside others where only a default forbids it. A limit in
// the configuration stays in force, and requests above it wait. The mode of a request
// lifts only the default of workflow groups.
func (d *Decision) applyAllowParallel(f Found) {
	_, limited := f.From["requirement"]
	asked := d.Why["mode"]
	switch {
	case d.Requirement == lease.None || d.Requirement == lease.Optimistic:
	case !limited && (d.Scope.Kind() == scope.WorkflowGroup || asked == f.From["mode"]):
		d.Requirement, d.Why["requirement"] = lease.None, "mode allow-parallel of "+asked
	default:
		d.Mode = lease.ModeQueue
		d.Why["mode"] = fmt.Sprintf("%s says allow-parallel, but requirement %s is in force (%s)", asked, d.Requirement, d.Why["requirement"])
	}
}

// modesByDisruption orders lease.Modes, the one that disturbs others least first.
func modesByDisruption() []lease.Mode {
	return []lease.Mode{lease.ModeRejectNew, lease.ModeQueue, lease.ModeLatest, lease.ModeCancelPrevious, lease.ModeAllowParallel}
}

// leastDisruptiveMode is the mode of a request for several scopes whose modes differ.
func leastDisruptiveMode(ds []Decision) lease.Mode {
	for _, m := range modesByDisruption() {
		if slices.ContainsFunc(ds, func(d Decision) bool { return d.Mode == m }) {
			return m
		}
	}
	return lease.ModeQueue
}

// applyPriorityAndWaitLimits rejects a priority or wait that one of the scopes does not allow, and
// sets the wait.
func (out *Resolution) applyPriorityAndWaitLimits(r Request) error {
	out.Wait = out.Scopes[0].MaxWait
	for _, d := range out.Scopes {
		out.Wait = min(out.Wait, d.MaxWait)
		if r.Priority < 0 || r.Priority > d.MaxPriority {
			allowed := fmt.Sprintf("%s allows 0 to %d (%s)", d.Scope, d.MaxPriority, d.Why["max_priority"])
			return &InvalidError{"priority", fmt.Sprint(r.Priority), allowed + "; the key max_priority of its policy sets that limit"}
		}
		if r.Wait != nil && (*r.Wait < 0 || *r.Wait > d.MaxWait) {
			allowed := fmt.Sprintf("%s allows 0s to %s (%s)", d.Scope, d.MaxWait, d.Why["wait_timeout"])
			return &InvalidError{"wait", r.Wait.Round(time.Second).String(), allowed + "; the key wait_timeout of its policy sets that limit"}
		}
	}
	if r.Wait != nil {
		out.Wait = *r.Wait
	}
	if out.Mode == lease.ModeRejectNew {
		out.Wait = 0
	}
	return nil
}
