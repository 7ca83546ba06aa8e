package inventory

import (
	"encoding/json"
	"strings"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Unlisted remembers a device name that was missing from the inventory of its tenant at its first grant. The record
// of the scope has it in place of a Listing, also while the scope is free.
type Unlisted struct {
	// Epoch is that of the record. Any other one shows a grant by another site, or in lost history. The name may have
	// been a real device then.
	Epoch epoch.Epoch `json:"epoch"`
	// SkipsReset says that the name has certainly never been reset or listed.
	SkipsReset bool `json:"skips_reset,omitempty"`
	// OwesReset says that an earlier use has skipped its reset, and the latest grant does not. That grant may
	// end unclaimed, and then no hook runs.
	OwesReset bool `json:"owes_reset,omitempty"`
}

type storedUnlisted struct {
	Unlisted Unlisted `json:"unlisted"`
}

// IsUnlisted reports whether lease.Record.Listing has an Unlisted, and so no Listing.
func IsUnlisted(text string) bool { return strings.HasPrefix(text, `{"unlisted":`) }

// ReadUnlisted returns false if the record has none, or an outdated one.
func ReadUnlisted(r lease.Record) (Unlisted, bool) {
	u, ok := decodeUnlisted(r.Listing)
	if !ok || u.Epoch != r.Epoch {
		return Unlisted{}, false
	}
	return u, true
}

// HasSkippedReset reports whether no reset is known to have followed a use that skipped its own.
// An outdated Unlisted counts too.
func HasSkippedReset(r lease.Record) bool {
	u, _ := decodeUnlisted(r.Listing)
	return u.SkipsReset || u.OwesReset
}

func decodeUnlisted(text string) (Unlisted, bool) {
	var stored storedUnlisted
	if !IsUnlisted(text) || json.Unmarshal([]byte(text), &stored) != nil {
		return Unlisted{}, false
	}
	return stored.Unlisted, true
}

// Encode returns the text for lease.Record.Listing.
func (u Unlisted) Encode() string {
	text, _ := json.Marshal(storedUnlisted{u}) // numbers and texts always encode
	return string(text)
}

// Omits reports whether s names a single device, and its tenant has an inventory without it.
func (inv *Inventory) Omits(s scope.Scope, p lease.Policy) bool {
	if inv == nil || s.Kind() != scope.Device || p.Requirement != lease.Exclusive {
		return false
	}
	queue, hasInventory := inv.queues[s.Tenant()]
	return hasInventory && s != queue && inv.Find(s) == nil
}

// SkipsReset reports whether no reset hook runs for a scope, whatever hooks the nodes have.
func (inv *Inventory) SkipsReset(r lease.Record, p lease.Policy) bool {
	u, _ := ReadUnlisted(r)
	return u.SkipsReset && !r.Forgotten && inv.Omits(r.Scope, p)
}

// AdjustPolicy returns the policy in force for r. A scope that no hook resets must not wait for one.
func (inv *Inventory) AdjustPolicy(r lease.Record, p lease.Policy) lease.Policy {
	if p.OnUncleanEnd == lease.CleanAfter && inv.SkipsReset(r, p) {
		p.ResetHook = lease.NoResetHook
		p.OnUncleanEnd = lease.ReconcileAfter
		p.ReopenAfter = 0                        // the policy asks for a reset, and no time replaces that
		p.ReopenCovers = lease.CoversConnections // nobody has chosen reconcile, so only an unknown outcome blocks
	}
	return p
}

// CheckName refuses new work on a name that is probably misspelt: the job would run beside the holder of the real
// device. It fails with *policy.InvalidError, which suggests only a device for which mayShow is true.
func (inv *Inventory) CheckName(s scope.Scope, p lease.Policy, mayShow func(scope.Scope) bool) error {
	if p.IsListedDevice || !inv.Omits(s, p) {
		return nil
	}
	hint := "`forgeyard devices` lists the names. If this one is right, "
	if nearest := inv.findNearest(s); !nearest.IsZero() && mayShow(nearest) {
		hint = "did you mean " + nearest.String() + "? If not, "
	}
	problem := "is not in the inventory; " + hint + "an operator can add it to `devices`"
	return &policy.InvalidError{Field: "scope", Value: s.String(), Allowed: problem}
}

// DescribeMisspelling returns a warning for a name that the valid scopes allow only by a wildcard, if a device
// for which mayShow is true has a similar one. Otherwise it returns "".
func (inv *Inventory) DescribeMisspelling(s scope.Scope, p lease.Policy, mayShow func(scope.Scope) bool) string {
	if p.IsListedByName || !inv.Omits(s, p) {
		return ""
	}
	nearest := inv.findNearest(s)
	if nearest.IsZero() || !mayShow(nearest) {
		return ""
	}
	return s.String() + " is not in the inventory; did you mean " + nearest.String() + "?"
}

// findNearest returns the device whose name is most like that of s, or the zero scope if none is similar.
func (inv *Inventory) findNearest(s scope.Scope) scope.Scope {
	var names []string
	for _, d := range inv.Pool(inv.queues[s.Tenant()]) {
		names = append(names, d.Scope.String())
	}
	nearest, _ := scope.Parse(policy.FindSimilarEntry(s.String(), names)) // fails only for the empty text
	return nearest
}
