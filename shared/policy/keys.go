package policy

import (
	"cmp"
	"fmt"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// visitKeys is the table of all keys of a policy, in the order in which Values lists them. It applies r to p.
// A row has the name of a key, whether r has set it, its value as a rule would write it, and how Values lists it.
//
// The rows are calls and not data, because a pointer that passes through a function value escapes to the heap,
// and this runs for each request.
func visitKeys(v *keyVisitor, r *Rule, p *lease.Policy) {
	visit(v, "requirement", setRequirement(p, r), p.Requirement, always)
	visit(v, "capacity", false, p.Capacity, never) // it is set with the requirement
	visit(v, "mode", set(&p.Mode, r.Mode), p.Mode, always)
	visit(v, "supersedable", setOptional(&p.Supersedable, r.Supersedable), p.Supersedable, always)
	visit(v, "supersede_timeout", set(&p.SupersedeTimeout, r.SupersedeTimeout), p.SupersedeTimeout, always)
	visit(v, "queue_limit", set(&p.QueueLimit, r.QueueLimit), p.QueueLimit, always)
	visit(v, "wait_timeout", set(&p.WaitTimeout, r.WaitTimeout), p.WaitTimeout, always)
	visit(v, "max_priority", setOptional(&p.MaxPriority, r.MaxPriority), p.MaxPriority, always)
	visit(v, "min_ttl", set(&p.MinTTL, r.MinTTL), p.MinTTL, always)
	visit(v, "max_ttl", set(&p.MaxTTL, r.MaxTTL), p.MaxTTL, always)
	visit(v, "lock_delay", set(&p.LockDelay, r.LockDelay), p.LockDelay, always)
	visit(v, "claim_timeout", set(&p.ClaimTimeout, r.ClaimTimeout), p.ClaimTimeout, always)
	visit(v, "max_hold", set(&p.MaxHold, r.MaxHold), p.MaxHold, choose(p.MaxHold > 0, always, asNone))
	visit(v, "on_unclean_end", set(&p.OnUncleanEnd, r.OnUncleanEnd), p.OnUncleanEnd, always)
	visit(v, "confirm", set(&p.ConfirmEach, r.Confirm == PerEffect), choose(p.ConfirmEach, PerEffect, "not set"), choose(p.ConfirmEach, always, asNo))
	visit(v, "reservations", setFlag(&p.HardReservations, r.Reservations, Hard), choose(p.HardReservations, Hard, Soft), always)
	visit(v, "overbook", setOptional(&p.Overbook, r.Overbook), p.Overbook, always)
	visit(v, "max_reservation", set(&p.MaxReservation, r.MaxReservation), p.MaxReservation, always)
	visit(v, "max_keep", set(&p.MaxKeep, r.MaxKeep), p.MaxKeep, onlyIf(p.MaxKeep > 0))
	visit(v, "supersede_cleanup", setOptional(&p.SupersedeCleanup, r.SupersedeCleanup), p.SupersedeCleanup, ifSet)
	visit(v, "pass_for", setOptional(&p.PassFor, r.PassFor), p.PassFor, ifSet)
	visit(v, "delegate", setOptional(&p.Delegate, r.Delegate), p.Delegate, ifSet)
	visit(v, "confine", setFlag(&p.ConfinedOnly, r.Confine, ConfineRequired), choose(p.ConfinedOnly, ConfineRequired, ConfineOptional), ifSet)
	visit(v, "check", setFlag(&p.AllowCheck, r.Check, CheckAllowed), choose(p.AllowCheck, CheckAllowed, CheckForbidden), ifSet)
	visit(v, "reopen", setFlag(&p.OnlyOperatorsReopen, r.Reopen, ReopenByOperators), choose(p.OnlyOperatorsReopen, ReopenByOperators, ReopenByAnyone), ifSet)
	visit(v, "reopen_after", setOptional(&p.ReopenAfter, r.ReopenAfter), p.ReopenAfter, ifSet)
	visit(v, "reopen_covers", set(&p.ReopenCovers, lease.ReopenCovers(r.ReopenCovers)), cmp.Or(p.ReopenCovers, "not set"), ifSet)
	visit(v, "force_release_people", set(&p.ForceReleasePeople, r.ForceReleasePeople), max(p.ForceReleasePeople, 1), onlyIf(p.ForceReleasePeople > 0))
	visit(v, "second_person_within", set(&p.SecondPersonWithin, r.SecondPersonWithin), p.SecondPersonTime(), onlyIf(p.ForceReleasePeople > 1))
}

// set overrides a value unless the rule has the zero value. It reports whether it did, as the next functions do.
func set[T comparable](to *T, value T) bool {
	var zero T
	if value == zero {
		return false
	}
	*to = value
	return true
}

// setOptional is for a key whose zero value means something.
func setOptional[T any](to, value *T) bool {
	if value == nil {
		return false
	}
	*to = *value
	return true
}

// setFlag is for a key with two choices, of which on sets the flag.
func setFlag[T ~string](to *bool, choice, on T) bool {
	if choice == "" {
		return false
	}
	*to = choice == on
	return true
}

func setRequirement(p *lease.Policy, r *Rule) bool {
	if !set(&p.Requirement, r.effectiveRequirement()) {
		return false
	}
	p.Capacity = r.effectiveCapacity()
	return true
}

func choose[T any](condition bool, ifTrue, ifFalse T) T {
	if condition {
		return ifTrue
	}
	return ifFalse
}

// listing says whether and how Values lists a key.
type listing uint8

const (
	never  listing = iota
	always         // with its value
	ifSet          // with its value, if a rule has set it
	asNone         // with the word "none"
	asNo           // with the word "no"
)

func onlyIf(isListed bool) listing { return choose(isListed, always, never) }

// keyVisitor takes the rows of visitKeys. Without from, it collects them.
type keyVisitor struct {
	from   map[string]string // gets source for each key that the rule has set
	source string
	values []keyValue
}

// keyValue is a row of visitKeys for one policy.
type keyValue struct {
	key, text string
	listing   listing
}

func visit[T any](v *keyVisitor, key string, isSet bool, value T, how listing) {
	if isSet || v.from == nil { // most rows of a lookup end here, without a call
		takeRow(v, key, value, how)
	}
}

func takeRow[T any](v *keyVisitor, key string, value T, how listing) {
	if v.from != nil {
		v.from[key] = v.source
		return
	}
	v.values = append(v.values, keyValue{key, fmt.Sprint(value), how})
}

// applyTo overrides what was found so far with the rule. The source of f is the rule.
func (r *Rule) applyTo(f *Found) {
	visitKeys(&keyVisitor{from: f.From, source: f.Source}, r, &f.Policy)
}

// listKeyValues returns the value of every key of p, always in the same order.
func listKeyValues(p lease.Policy) []keyValue {
	var v keyVisitor
	visitKeys(&v, &Rule{}, &p)
	return v.values
}

// Value is one value of a policy, by the key that sets it.
type Value struct{ Key, Text, From string }

// Values lists the policy of a scope of kind k, for users. Resolve decides the effective requirement.
func (f Found) Values(k scope.Kind) []Value {
	var out []Value
	for _, v := range listKeyValues(f.Policy) {
		_, isSet := f.From[v.key]
		if v.listing == never || (v.listing == ifSet && !isSet) {
			continue
		}
		out = append(out, Value{Key: v.key, Text: v.formatForUsers(), From: f.Of(v.key, k)})
	}
	return out
}

// ListSetValues lists each key that the configuration sets, also if it sets the default.
func (f Found) ListSetValues() []Value {
	var out []Value
	for _, v := range listKeyValues(f.Policy) {
		from, isSet := f.From[v.key]
		if v.key == "capacity" && f.Policy.Capacity > 0 { // it is set with the requirement
			from, isSet = f.From["requirement"]
		}
		if isSet {
			out = append(out, Value{Key: v.key, Text: v.formatForUsers(), From: from})
		}
	}
	return out
}

func (v keyValue) formatForUsers() string {
	switch v.listing {
	case asNone:
		return "none"
	case asNo:
		return "no"
	default:
		return v.text
	}
}
