package nodes

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestOnlyWorkHasToBeConfined(t *testing.T) {
	t.Parallel()
	rules := policy.Config{Rules: []policy.Rule{
		{Match: "acme/environment:*", Confine: policy.ConfineRequired}, {Match: "acme/environment:test", Confine: policy.ConfineOptional},
	}}
	check := func(r Acquisition, names ...string) error {
		var request policy.Request
		for _, name := range names {
			s, err := scope.Parse("acme/environment:" + name)
			require.NoError(t, err)
			request.ScopeRequests = append(request.ScopeRequests, policy.ScopeRequest{Scope: s})
		}
		found, err := policy.Resolve(rules.Find, request)
		require.NoError(t, err)
		return checkConfined(r, found)
	}
	require.ErrorContains(t, check(Acquisition{Purpose: lease.Work}, "test", "prod"), `"acme/environment:prod": is only for confined jobs (policy.rules[0])`)
	require.Error(t, check(Acquisition{Purpose: lease.Work, Options: lease.RequestOptions{EndsWithJob: true}}, "prod"))
	require.NoError(t, check(Acquisition{Purpose: lease.Work}, "test"))
	require.NoError(t, check(Acquisition{Purpose: lease.Work, Confined: true}, "prod"))
	require.NoError(t, check(Acquisition{Purpose: lease.Clean}, "prod"))
	require.NoError(t, check(Acquisition{Purpose: lease.Reconcile}, "prod"))
}
