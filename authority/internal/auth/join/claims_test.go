package join_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/authority/internal/auth/join/jointest"
)

func TestARuleAcceptsOnlyAVerifiedAddress(t *testing.T) {
	t.Parallel()
	key := jointest.NewKey(t, "one")
	matching, naming := podRule(key.WriteSet()), podRule(key.WriteSet())
	matching.Claims, naming.NodeFromClaims = map[string]string{"email": "deploy-*"}, "{email}"
	for _, rule := range []join.Rule{matching, naming} {
		rules, _ := newRules(t, rule)
		verify := func(claim string, value any) error {
			_, err := rules.Verify(t.Context(), key.Sign(podClaims(map[string]any{"email": "deploy-1", claim: value})), "deploy-1")
			return err
		}
		for _, claim := range []string{"email_verified", "xms_edov"} {
			require.NoError(t, verify(claim, true))
			require.ErrorContains(t, verify(claim, false), "not marked as verified")
			require.ErrorContains(t, verify(claim, nil), "not marked as verified")
		}
	}
}

// The authority is no client of the issuer here: azp names the workload that requested the token.
func TestAzpCountsOnlyIfTheRuleNamesIt(t *testing.T) {
	t.Parallel()
	key := jointest.NewKey(t, "one")
	rule, token := podRule(key.WriteSet()), key.Sign(podClaims(map[string]any{"azp": "builder"}))
	rules, _ := newRules(t, rule)
	_, err := rules.Verify(t.Context(), token, "deploy-1")
	require.NoError(t, err)
	rule.Claims["azp"] = "deployer"
	rules, _ = newRules(t, rule)
	_, err = rules.Verify(t.Context(), token, "deploy-1")
	require.ErrorContains(t, err, `its claim azp is "builder"`)
}
