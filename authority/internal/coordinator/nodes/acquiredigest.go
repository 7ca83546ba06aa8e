package nodes

import (
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/lease"
)

// formerGiveUp is a GiveUp as release 0.1 hashed it.
type formerGiveUp struct {
	Ref
	Why        lease.EndReason
	Quiescence lease.Quiescence
	Succeeded  bool
	HandOnTo   string
}

func (r Acquisition) digests() coordinator.Digests {
	sum := coordinator.Digest("acquire", r.digestFields(r.GivesUp))
	if len(r.GivesUp) == 0 {
		return sum
	}
	former := make([]formerGiveUp, len(r.GivesUp))
	for i, g := range r.GivesUp {
		if g.KeepFor != 0 { // release 0.1 cannot have stored this request
			return sum
		}
		former[i] = formerGiveUp{g.Ref, g.Why, g.Quiescence, g.Succeeded, g.HandOnTo}
	}
	return sum.WithFormer(r.digestFields(former))
}

func (r Acquisition) digestFields(givesUp any) []any {
	fields := []any{r.Session, r.Asks, r.Holder, r.Purpose, r.ID, r.Mode, r.Priority, r.Ordinal, r.Lineage, r.Operation, r.Heir, r.Override, givesUp}
	if r.usesKeep() { // any other request keeps the digest that it had without these fields
		fields = append(fields, r.KeepFor, r.IfKept)
	}
	if len(r.Any) > 0 {
		fields = append(fields, r.Any)
	}
	return fields
}
