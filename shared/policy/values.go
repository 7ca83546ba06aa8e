package policy

import (
	"fmt"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Value is one value of a policy, by the key that sets it.
type Value struct{ Key, Text, From string }

// Values lists the policy of a scope of kind k, for users. Resolve decides the effective requirement.
func (f Found) Values(k scope.Kind) []Value {
	p := f.Policy
	reservations := Soft
	if p.HardReservations {
		reservations = Hard
	}
	confirm := Confirm("no")
	if p.ConfirmEach {
		confirm = PerEffect
	}
	longest := "none"
	if p.MaxHold > 0 {
		longest = p.MaxHold.String()
	}
	var out []Value
	for _, v := range []struct {
		key   string
		value any
	}{
		{"requirement", p.Requirement}, {"mode", p.Mode},
		{"supersedable", p.Supersedable}, {"supersede_timeout", p.SupersedeTimeout},
		{"queue_limit", p.QueueLimit}, {"wait_timeout", p.WaitTimeout}, {"max_priority", p.MaxPriority},
		{"min_ttl", p.MinTTL}, {"max_ttl", p.MaxTTL}, {"lock_delay", p.LockDelay}, {"claim_timeout", p.ClaimTimeout},
		{"max_hold", longest}, {"on_unclean_end", p.OnUncleanEnd}, {"confirm", confirm},
		{"reservations", reservations}, {"overbook", p.Overbook}, {"max_reservation", p.MaxReservation},
	} {
		out = append(out, Value{Key: v.key, Text: fmt.Sprint(v.value), From: f.Of(v.key, k)})
	}
	if p.MaxKeep > 0 {
		out = append(out, Value{Key: "max_keep", Text: p.MaxKeep.String(), From: f.Of("max_keep", k)})
	}
	if from, set := f.From["supersede_cleanup"]; set {
		out = append(out, Value{Key: "supersede_cleanup", Text: fmt.Sprint(p.SupersedeCleanup), From: from})
	}
	if from, set := f.From["pass_for"]; set {
		out = append(out, Value{Key: "pass_for", Text: p.PassFor.String(), From: from})
	}
	if from, set := f.From["delegate"]; set {
		out = append(out, Value{Key: "delegate", Text: p.Delegate.String(), From: from})
	}
	if from, set := f.From["confine"]; set {
		out = append(out, Value{Key: "confine", Text: string(confineValue(p)), From: from})
	}
	if from, set := f.From["check"]; set {
		out = append(out, Value{Key: "check", Text: string(checkValue(p)), From: from})
	}
	return append(out, f.secondOperatorValues(k)...)
}

func checkValue(p lease.Policy) Check {
	if p.AllowCheck {
		return CheckAllowed
	}
	return CheckForbidden
}

func confineValue(p lease.Policy) Confine {
	if p.ConfinedOnly {
		return ConfineRequired
	}
	return ConfineOptional
}

// secondOperatorValues lists who must force a release, unless that is one operator by default.
func (f Found) secondOperatorValues(k scope.Kind) []Value {
	p := f.Policy
	var out []Value
	if p.ForceReleasePeople > 0 {
		out = append(out, Value{Key: "force_release_people", Text: fmt.Sprint(p.ForceReleasePeople), From: f.Of("force_release_people", k)})
	}
	if p.ForceReleasePeople > 1 {
		out = append(out, Value{Key: "second_person_within", Text: p.SecondPersonTime().String(), From: f.Of("second_person_within", k)})
	}
	return out
}
