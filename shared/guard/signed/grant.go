package signed

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Grant is what an authority says that it gave to whom.
type Grant struct {
	Authority string // who says so
	Scope     scope.Scope
	Slots     []uint32 // in ascending order; an exclusive scope has slot 0
	Epoch     epoch.Epoch
	Lease     string
	Node      string    // the sidecar that holds the lease
	Expires   time.Time // of this statement, in whole seconds; not of the lease
}

// claims are a Grant as it travels. Epochs go beyond what JSON numbers carry.
type claims struct {
	Scope string   `json:"scope"`
	Slots []uint32 `json:"slots"`
	Epoch string   `json:"epoch"`
	Lease string   `json:"lease"`
	Node  string   `json:"node"`
	jwt.Claims
}

// validate lists what is wrong with a grant.
func (g Grant) validate() error {
	var problems []error
	for _, f := range []struct {
		name string
		ok   bool
		must string
	}{
		{"authority", g.Authority != "", "must not be empty"},
		{"scope", !g.Scope.IsZero(), "must be set"},
		{"slots", len(g.Slots) > 0 && slices.IsSorted(g.Slots) && len(slices.Compact(slices.Clone(g.Slots))) == len(g.Slots), "must be at least one, in ascending order"},
		{"epoch", g.Epoch > 0, "must be above 0"},
		{"lease", g.Lease != "", "must not be empty"},
		{"node", g.Node != "", "must not be empty"},
		{"exp", !g.Expires.IsZero(), "must be set"},
	} {
		if !f.ok {
			problems = append(problems, fmt.Errorf("%s: %s", f.name, f.must))
		}
	}
	return errors.Join(problems...)
}

func (g Grant) toClaims() claims {
	return claims{
		Scope:  g.Scope.String(),
		Slots:  g.Slots,
		Epoch:  g.Epoch.String(),
		Lease:  g.Lease,
		Node:   g.Node,
		Issuer: g.Authority, Expiry: jwt.NewNumericDate(g.Expires),
	}
}

func (c claims) toGrant() (Grant, error) {
	g := Grant{Authority: c.Issuer, Slots: c.Slots, Lease: c.Lease, Node: c.Node, Expires: c.Expiry.Time().UTC()}
	var badScope, badEpoch error
	g.Scope, badScope = scope.Parse(c.Scope)
	g.Epoch, badEpoch = epoch.Parse(c.Epoch)
	if err := errors.Join(badScope, badEpoch); err != nil {
		return Grant{}, err
	}
	return g, g.validate()
}

// Covers reports by its error whether the grant is the one that a write names:
// the same lease with the same token, under all of its slots, since one that was
// granted again must not be left out. It fails with ErrOtherGrant.
func (g Grant) Covers(keys []guard.Key, m guard.Mark) error {
	var named []uint32
	for _, k := range keys {
		if k.Scope != g.Scope {
			return fmt.Errorf("%w: it is for %s, and the write is under %s", ErrOtherGrant, g.Scope, k)
		}
		named = append(named, k.Slot)
	}
	slices.Sort(named)
	if !slices.Equal(named, g.Slots) {
		return fmt.Errorf("%w: it is for the slots %v of %s, and the write names %v", ErrOtherGrant, g.Slots, g.Scope, named)
	}
	if m.Epoch != g.Epoch || m.Lease != g.Lease {
		return fmt.Errorf("%w: it is for token %s of lease %s, and the write shows %s of %s", ErrOtherGrant, g.Epoch, g.Lease, m.Epoch, m.Lease)
	}
	return nil
}
