package access_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestGrantsOfNodesDifferOnlyByWhatTheyAllowInTheDomain(t *testing.T) {
	t.Parallel()
	runners := access.NodeGrant{Match: "runner-*", Acquire: []string{"acme/workflow-group:*"}}
	foreign := access.NodeGrant{Match: "globex-*", Acquire: []string{"globex/*"}}
	for name, c := range map[string]struct {
		theirs  []access.NodeGrant
		pattern string
		want    []string
	}{
		"the same":                {[]access.NodeGrant{runners}, "*", nil},
		"no limits":               {nil, "acme/environment:prod", []string{"runner-*"}},
		"no limits, all tenants":  {nil, "*", []string{"runner-*"}},
		"allowed at both":         {nil, "acme/workflow-group:*", nil},
		"nodes of another tenant": {[]access.NodeGrant{runners, foreign}, "acme/*", nil},
		"one more scope":          {[]access.NodeGrant{runners, {Match: "runner-7", Acquire: []string{"acme/*-prod"}}}, "acme/*", []string{"runner-7"}},
	} {
		var ours access.Nodes
		ours.Replace([]access.NodeGrant{runners})
		var got []string
		for _, d := range ours.Compare(c.theirs, c.pattern, func(scope.Scope) bool { return true }) {
			require.False(t, d.Ours, name)
			got = append(got, d.Nodes)
		}
		require.Equal(t, c.want, got, name)
	}
}
