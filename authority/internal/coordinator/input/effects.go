package input

import (
	"fmt"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

// MaxEffects bounds the effects of one message.
const MaxEffects = 1000

// CheckQuiescence rejects a malformed statement of what a holder left.
func CheckQuiescence(q lease.Quiescence) error {
	if q.Unknown < 0 {
		return &Error{Field: "unknown_effects", Value: fmt.Sprint(q.Unknown), Problem: "must not be negative"}
	}
	return CheckEffects(q.Left)
}

// CheckEffects rejects too many effects, and malformed ones.
func CheckEffects(effects []effect.Effect) error {
	if len(effects) > MaxEffects {
		return &Error{Field: "effects", Value: fmt.Sprint(len(effects)), Problem: fmt.Sprintf("must be at most %d", MaxEffects)}
	}
	for i, e := range effects {
		field := fmt.Sprintf("effects[%d].", i)
		if err := CheckULID(field+"id", e.ID); err != nil {
			return err
		}
		if lease.Certainty(e.State) < 0 {
			return &Error{Field: field + "state", Value: Clip(string(e.State)), Problem: fmt.Sprintf("must be one of %v", effect.States())}
		}
		for name, text := range map[string]string{
			"provider": e.Provider, "operation": e.Operation, "retry_safety": string(e.Safety), "idempotency_key": e.Key, "reason": e.Reason,
			"unknown_cause": string(e.UnknownCause), "probe": string(e.ProbePlan.State),
		} {
			if err := CheckOptionalText(field+name, text, MaxReason); err != nil {
				return err
			}
		}
	}
	return nil
}
