package policy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// MaxCapacity is the largest number of units that one scope can have.
const MaxCapacity = 10_000

// Problem is one thing that is wrong, with its path below the section.
type Problem struct {
	Path string
	Text string
}

// problemList gathers what is wrong with one rule.
type problemList []Problem

func (r Rule) findProblems() []Problem {
	var out problemList
	r.checkMatch(&out)
	r.checkRequirement(&out)
	r.checkTimes(&out)
	r.checkWaiting(&out)
	r.checkSecondOperator(&out)
	r.checkDelegation(&out)
	r.checkReopenAfter(&out)
	checkOneOf(&out, "on_unclean_end", r.OnUncleanEnd, lease.ReconcileAfter, lease.FreeAfter, lease.CleanAfter)
	checkOneOf(&out, "confine", r.Confine, ConfineRequired, ConfineOptional)
	checkOneOf(&out, "check", r.Check, CheckAllowed, CheckForbidden)
	checkOneOf(&out, "reopen", r.Reopen, ReopenByAnyone, ReopenByOperators)
	out.addUnless(r.Check != CheckAllowed || r.Reopen != ReopenByOperators,
		"check", "%q: cannot be combined with reopen: %s, because a check reopens the scope without an operator", r.Check, r.Reopen)
	checkOneOf(&out, "confirm", r.Confirm, PerEffect)
	out.addUnless(r.Confirm == "" || r.OnUncleanEnd == lease.ReconcileAfter,
		"confirm", "%q: needs on_unclean_end: %s beside it, not %q", r.Confirm, lease.ReconcileAfter, r.OnUncleanEnd)
	return out
}

// checkMatch refuses a pattern that matches nothing: the default would apply silently.
func (r Rule) checkMatch(out *problemList) {
	out.addUnless(r.Match != "", "match", "\"\": must be a pattern such as acme/environment:prod-*")
	tenant, rest, named := strings.Cut(r.Match, "/")
	kind, _, whole := strings.Cut(rest, ":")
	if !named || !whole || strings.Contains(kind, "*") {
		out.addUnless(r.Match == "" || strings.Contains(r.Match, "*"), "match", "%q: matches nothing: must read tenant/kind:name, with * for any run of characters", r.Match)
		return
	}
	if strings.Contains(tenant, "*") {
		tenant = "any"
	}
	p, err := scope.ParsePattern(tenant + "/" + rest)
	if err != nil {
		out.addUnless(false, "match", "%q: matches nothing: %v", r.Match, err)
		return
	}
	out.addUnless(p.String() == tenant+"/"+rest, "match", "%q: matches nothing: names of %s are lower case", r.Match, kind)
}

func (r Rule) checkRequirement(out *problemList) {
	checkOneOf(out, "requirement", r.Requirement, lease.None, lease.Optimistic, lease.Exclusive, lease.Capacity)
	out.addUnless(r.Capacity == 0 || r.MaxParallel == 0,
		"max_parallel", "%d: has the same meaning as capacity, which is %d here; give only one of them", r.MaxParallel, r.Capacity)
	n, path := r.effectiveCapacity(), "capacity"
	if r.Capacity == 0 {
		path = "max_parallel"
	}
	out.addUnless(n >= 0 && n <= MaxCapacity, path, "%d: must be 1 to %d", n, MaxCapacity)
	switch r.Requirement {
	case "":
	case lease.Capacity:
		out.addUnless(n != 0, "requirement", "%q: needs a capacity too, for example capacity: 2", r.Requirement)
	default:
		out.addUnless(n == 0, path, "%d: needs requirement: %s beside it, not %q", n, lease.Capacity, r.Requirement)
	}
}

func (r Rule) checkTimes(out *problemList) {
	out.addUnless(r.MinTTL == 0 || r.MinTTL >= lease.TTLFloor, "min_ttl", "%s: must be at least %s", r.MinTTL, lease.TTLFloor)
	least := max(r.MinTTL, lease.TTLFloor)
	out.addUnless(r.MaxTTL == 0 || r.MaxTTL >= least, "max_ttl", "%s: must be at least %s", r.MaxTTL, least)
	for _, each := range []struct {
		path string
		d    time.Duration
	}{
		{"lock_delay", r.LockDelay}, {"claim_timeout", r.ClaimTimeout}, {"max_hold", r.MaxHold}, {"max_keep", r.MaxKeep},
		{"supersede_timeout", r.SupersedeTimeout}, {"wait_timeout", r.WaitTimeout}, {"max_reservation", r.MaxReservation},
	} {
		out.addUnless(each.d >= 0, each.path, "%s: must not be negative", each.d)
	}
}

func (r Rule) checkWaiting(out *problemList) {
	out.addUnless(r.Mode == "" || slices.Contains(lease.Modes(), r.Mode), "mode", "%q: must be %s", r.Mode, lease.ModeNames())
	out.addUnless(r.Mode != lease.ModeCancelPrevious || r.Supersedable == nil || *r.Supersedable,
		"mode", "%q: needs supersedable: true, because it replaces other requests", r.Mode)
	out.addUnless(r.Mode != lease.ModeAllowParallel || r.Requirement != lease.Exclusive,
		"mode", "%q: cannot be used with requirement: %s", r.Mode, r.Requirement)
	out.addUnless(r.QueueLimit >= 0, "queue_limit", "%d: must not be negative", r.QueueLimit)
	passFor := derefOrZero(r.PassFor)
	out.addUnless(passFor >= 0, "pass_for", "%s: must not be negative", passFor)
	out.addUnless(passFor <= 0 || r.MaxHold > 0,
		"pass_for", "%s: needs max_hold beside it, which limits how long a job that has passed keeps the set waiting", passFor)
	checkOneOf(out, "reservations", r.Reservations, Hard, Soft)
	out.addUnless(r.MaxPriority == nil || derefOrZero(r.MaxPriority) >= 0 && derefOrZero(r.MaxPriority) <= DefaultMaxPriority,
		"max_priority", "%d: must be 0 to %d", derefOrZero(r.MaxPriority), DefaultMaxPriority)
	out.addUnless(r.Overbook == nil || *r.Overbook >= 0, "overbook", "%d: must not be negative", derefOrZero(r.Overbook))
}

func (r Rule) checkSecondOperator(out *problemList) {
	out.addUnless(r.ForceReleasePeople >= 0 && r.ForceReleasePeople <= 2, "force_release_people", "%d: must be 1 or 2", r.ForceReleasePeople)
	within := r.SecondPersonWithin
	out.addUnless(within == 0 || within >= time.Minute && within <= lease.MaxSecondPersonWithin,
		"second_person_within", "%s: must be %s to %s", within, time.Minute, lease.MaxSecondPersonWithin)
}

func (r Rule) checkDelegation(out *problemList) {
	d := derefOrZero(r.Delegate)
	out.addUnless(d >= 0 && d <= lease.MaxDelegationAge, "delegate", "%s: must be 0s to %s", d, lease.MaxDelegationAge)
	if d <= 0 {
		return
	}
	out.addUnless(r.OnUncleanEnd == lease.FreeAfter,
		"delegate", "%s: needs on_unclean_end: %s beside it, because a node that dies with an idle delegation must not block the scope", d, lease.FreeAfter)
	need := r.effectiveRequirement()
	isExclusive := (need == "" || need == lease.Exclusive) && r.Mode != lease.ModeAllowParallel
	out.addUnless(isExclusive && !strings.Contains(r.Match, "/device:"),
		"delegate", "%s: is only for exclusive scopes that are no devices; remove it", d)
	out.addUnless(r.MaxHold == 0 && r.Confine != ConfineRequired,
		"delegate", "%s: cannot be used with max_hold or confine: required, which the authority applies to each grant; remove one of them", d)
}

// maxReopenAfter bounds the key reopen_after. Each restart of the authority begins the time again, so a longer
// one might never end.
const maxReopenAfter = 24 * time.Hour

// checkReopenAfter rejects a rule in which another key takes the effect of reopen_after away.
func (r Rule) checkReopenAfter(out *problemList) {
	d := derefOrZero(r.ReopenAfter)
	out.addUnless(d >= 0 && d <= maxReopenAfter, "reopen_after", "%s: must be 0s to %s", d, maxReopenAfter)
	checkOneOf(out, "reopen_covers", r.ReopenCovers, CoversInterruptions, CoversConnections)
	if d <= 0 {
		out.addUnless(r.ReopenCovers != CoversInterruptions,
			"reopen_covers", "%q: has no effect without a time; set reopen_after in the same rule", r.ReopenCovers)
		return
	}
	const noEffect = "%s: has no effect beside %s: %s; remove one of them"
	isReconciled := r.OnUncleanEnd == "" || r.OnUncleanEnd == lease.ReconcileAfter
	out.addUnless(isReconciled, "reopen_after", noEffect, d, "on_unclean_end", r.OnUncleanEnd)
	out.addUnless(r.Confirm != PerEffect, "reopen_after", noEffect, d, "confirm", r.Confirm)
	out.addUnless(r.Reopen != ReopenByOperators, "reopen_after", noEffect, d, "reopen", r.Reopen)
}

func (p *problemList) addUnless(ok bool, path, format string, args ...any) {
	if !ok {
		*p = append(*p, Problem{Path: path, Text: fmt.Sprintf(format, args...)})
	}
}

// checkOneOf accepts an empty value too.
func checkOneOf[T ~string](p *problemList, path string, v T, known ...T) {
	if v == "" || slices.Contains(known, v) {
		return
	}
	names := make([]string, 0, len(known))
	for _, k := range known {
		names = append(names, string(k))
	}
	p.addUnless(false, path, "%q: must be %s", v, strings.Join(names, " or "))
}

func derefOrZero[T int | time.Duration](n *T) T {
	if n == nil {
		return 0
	}
	return *n
}
