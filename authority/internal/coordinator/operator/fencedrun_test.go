package operator

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestFormatFencedRun_AddsConfineOnlyWhereItIsNeeded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		scope  string
		policy lease.Policy
		want   string
	}{
		{"acme/environment:prod", lease.Policy{}, "forgeyard run --scope acme/environment:prod -- <command>"},
		{"acme/environment:prod", lease.Policy{ConfinedOnly: true}, "forgeyard run --confine --scope acme/environment:prod -- <command>"},
		{"acme/device:board", lease.Policy{}, "forgeyard run --scope acme/device:board -- <command>"},
		{"acme/custom:report", lease.Policy{}, "forgeyard run --confine --scope acme/custom:report -- <command>"},
	} {
		parsed, err := scope.Parse(c.scope)
		require.NoError(t, err)
		var x Explanation
		x.Scope = parsed
		x.Policy = c.policy
		require.Equal(t, c.want, formatFencedRun(x))
	}
}
