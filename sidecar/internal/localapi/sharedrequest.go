package localapi

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// checkSharedRequest refuses the options that make no sense for a job that does not change its scopes. The authority
// refuses the scopes that cannot be shared.
func checkSharedRequest(r node.Request) error {
	if !r.Options.Shared {
		return nil
	}
	const isForOwners = "give it to the job that deploys"
	replacesOthers := r.Mode != "" && r.Mode != lease.ModeQueue && r.Mode != lease.ModeRejectNew
	asks := append([]node.ScopeRequest{r.ScopeRequest}, r.More...)
	hasAsk := func(such func(node.ScopeRequest) bool) bool { return slices.ContainsFunc(asks, such) }
	for _, option := range []struct {
		isGiven      bool
		name, advice string
	}{
		{hasAsk(func(a node.ScopeRequest) bool { return a.Labels != "" }), "any", "a device has one user at a time, so leave shared out"},
		{r.Purpose != lease.Work, "the purpose " + string(r.Purpose), "a check needs the whole scope, so leave shared out"},
		{replacesOthers, "the mode " + string(r.Mode), "use the mode queue or reject-new"},
		{hasAsk(func(a node.ScopeRequest) bool { return a.Units > 1 }), "units", "ask for units without shared"},
		{r.Ordinal != 0, "an ordinal", isForOwners},
		{hasAsk(func(a node.ScopeRequest) bool { return a.Expected != nil }), "an expected version", isForOwners},
		{hasAsk(func(a node.ScopeRequest) bool { return a.Reservation != "" }), "a reservation", isForOwners},
		{r.KeepFor > 0, "making a keep", isForOwners},
		{r.Heir, "heir", isForOwners},
	} {
		if option.isGiven {
			return &inputError{"shared", "true", "cannot be combined with " + option.name + "; " + option.advice}
		}
	}
	return nil
}
