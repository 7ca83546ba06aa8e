package node

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// LeaseOptions are the options with which a lease was requested from the authority. A request that
// shares the lease can repeat them, and cannot change them.
type LeaseOptions struct {
	Lineage     string          `json:"lineage,omitempty"`
	Ordinal     uint64          `json:"ordinal,omitempty"`
	Operation   lease.Operation `json:"operation,omitempty"`
	Reservation string          `json:"reservation,omitempty"`
	KeepFor     time.Duration   `json:"keep_for,omitempty"`
	IfKept      bool            `json:"if_kept,omitempty"`
	Confined    bool            `json:"confined,omitempty"`
	Protected   bool            `json:"protected,omitempty"` // the authority has said that nothing can supersede it
}

func (h *hold) requestedOptions() LeaseOptions {
	r := h.request
	return LeaseOptions{
		Lineage:     r.Lineage,
		Ordinal:     r.Ordinal,
		Operation:   r.Operation,
		Reservation: h.wanted.Reservation,
		KeepFor:     r.KeepFor,
		IfKept:      r.IfKept,
		Confined:    r.Confined,
	}
}

// optionConflict is an option that a shared lease cannot honour.
type optionConflict struct {
	reason  ownership.Reason
	option  string // with its value
	problem string // of the lease, and the next step
}

func (c *optionConflict) describe(outer *hold) string {
	return fmt.Sprintf("%s: this request would share the lease of %s on %s, which %s",
		c.option, outer.term.Holder, outer.term.Scope, c.problem)
}

// checkSharedOptions returns the first option of h that the lease of outer does not honour, or nil.
// Options that only say how to wait are honoured by awaitTurn. Freezes and closed scopes stop no holder,
// so Override and Patient have their effect.
func checkSharedOptions(h, outer *hold) *optionConflict {
	reject := func(option string, value any, problem string) *optionConflict {
		owner := "the run or request that has acquired it"
		if outer.request.Binding.Detach > 0 {
			owner = "`forgeyard acquire`"
		}
		return &optionConflict{
			reason:  ownership.Refused,
			option:  fmt.Sprint(option, " ", value),
			problem: problem + "; give the option to " + owner + " instead",
		}
	}
	want := h.requestedOptions()
	has := outer.options
	// A nested request may repeat the keep of a detached hold only: a repeated acquire is released with the first.
	honoursKeep := want.KeepFor == has.KeepFor && outer.request.Binding.Detach != 0
	switch {
	case h.wanted.Expected != nil && *h.wanted.Expected != outer.term.Epoch:
		return &optionConflict{
			reason:  ownership.Reason(lease.VersionConflict),
			option:  fmt.Sprint("expected_version ", *h.wanted.Expected),
			problem: fmt.Sprint("has the epoch ", outer.term.Epoch),
		}
	case has.Confined && !want.Confined: // the policy may require it
		return &optionConflict{ownership.Refused, "confined false", "was granted to a confined job; use `forgeyard run --confine`"}
	case want.Ordinal != 0 && want.Ordinal != has.Ordinal:
		return reject("ordinal", want.Ordinal, "was not acquired with this ordinal")
	case want.Ordinal != 0 && has.Operation.RollsBack() && !want.Operation.RollsBack():
		return reject("ordinal", want.Ordinal, "is a rollback, so a higher ordinal may have succeeded")
	case want.Operation.Final() && !has.Operation.Final() && !has.Protected:
		return reject("operation", want.Operation, "may be superseded")
	case want.Reservation != "" && want.Reservation != has.Reservation:
		return reject("reservation", want.Reservation, "was not acquired with this reservation")
	case want.IfKept && !has.IfKept:
		return reject("if_kept", true, "was acquired without it")
	case want.KeepFor > 0 && !honoursKeep:
		return reject("keep_for", want.KeepFor, "does not end with this request")
	}
	return nil
}

// speaksForLease reports whether the success of h counts as the success of its lease. A nested hold must have asked
// for what a success records: the job around it may still fail.
func (h *hold) speaksForLease() bool {
	return !h.shared || h.request.Ordinal != 0 || h.request.KeepFor > 0
}
