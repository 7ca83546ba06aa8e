package inmemory_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
)

const account = "acme/test-account:qa"

// askForAccount claims a grant.
func (s session) askForAccount(r inmemory.Acquisition) lease.Answer {
	r.ID = s.at.NewID()
	r.Request = s.request()
	r.Holder = lease.Holder{Kind: lease.HolderController, ID: r.ID} // as for each program that names no holder
	r.ScopeRequests = []inmemory.ScopeRequest{{Scope: account, Lease: s.at.NewID()}}
	a := s.acquireAsGiven(r)
	if a.Code == lease.Acquired {
		_, _, err := s.at.Nodes.Claim(s.t.Context(), s.caller, s.refTo(a.Lease))
		require.NoError(s.t, err)
	}
	return a
}

func TestResetHook_FollowsAnUncleanEndOfAFreeKind(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hook    string
		rule    policy.Rule
		options lease.RequestOptions
		isReset bool
	}{
		"no rule names a policy": {hook: account, isReset: true},
		"the hook is for others": {hook: "acme/test-account:other"},
		"a rule says free":       {hook: account, rule: policy.Rule{OnUncleanEnd: lease.FreeAfter}},
		"a shared lease":         {hook: account, options: lease.RequestOptions{Shared: true}},
		"a lease without units":  {hook: account, rule: policy.Rule{Mode: lease.ModeAllowParallel}},
		"a leader":               {hook: account, options: lease.RequestOptions{Leader: true}},
		"a leader under a rule":  {hook: account, options: lease.RequestOptions{Leader: true}, rule: policy.Rule{OnUncleanEnd: lease.CleanAfter}, isReset: true},
	} {
		t.Run(name, func(t *testing.T) {
			c.rule.Match = account
			l := newLabWithHookFor(t, inmemory.Config{Policy: policy.Config{Version: 1, Rules: []policy.Rule{c.rule}}}, c.hook)
			first := l.askForAccount(inmemory.Acquisition{Options: c.options})
			require.Equal(t, lease.Acquired, first.Code, first.Detail)
			l.endLease(first.Lease, inmemory.Ending{Why: lease.CallerGone, Quiescence: lease.Quiescence{Unknown: 1}})

			if c.isReset {
				require.NotEqual(t, lease.Acquired, l.askForAccount(toWork).Code)
				reset := l.askForAccount(toClean)
				require.Equal(t, lease.Acquired, reset.Code, reset.Detail)
				l.reportReset(reset.Lease, "")
			}
			require.Equal(t, lease.Acquired, l.askForAccount(toWork).Code)
		})
	}
}

func TestResetHook_IsNotDueAfterACleanEndOfAFreeKind(t *testing.T) {
	t.Parallel()
	l := newLabWithHookFor(t, inmemory.Config{Policy: policy.Config{Version: 1}}, account)
	l.endLease(l.askForAccount(toWork).Lease, inmemory.Ending{Why: lease.Released})
	require.Equal(t, lease.Acquired, l.askForAccount(toWork).Code)
}
