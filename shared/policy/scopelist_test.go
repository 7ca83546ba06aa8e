package policy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestAnUnlistedScopeIsRejectedWithAHint(t *testing.T) {
	t.Parallel()
	c := policy.Config{Scopes: []string{
		"acme/environment:prod", "acme/environment:qa", "acme/environment:preview-*", "acme/environment:secret", "acme/migration:*-db",
		"acme/custom:a", "acme/custom:b", "acme-labs/environment:lab", "globex/environment:secret",
	}}
	require.NoError(t, c.Validate())
	const some = "the list has acme/environment:prod, acme/environment:qa, acme/environment:preview-*, acme/migration:*-db, acme/custom:a and 1 more. " +
		"If the name is right, an operator can add it"
	for text, hint := range map[string]string{
		"acme/environment:prod":       "",
		"acme/environment:PROD":       "",
		"acme/environment:preview-7":  "",
		"acme/environment:secret":     "",
		"initech/environment:prdo":    "", // it has no list
		"acme/environment:prdo":       "did you mean acme/environment:prod? If not, an operator can add it",
		"acme/environment:preveiw-12": "did you mean acme/environment:preview-*? If not, an operator can add it",
		"acme/environment:ci":         some,
		"acme/environment:lab":        some,
		"acme/environment:secrte":     some,
		"acme/migration:orders":       some,
		"globex/environment:prod":     "an operator can add it",
	} {
		s, err := scope.Parse(text)
		require.NoError(t, err)
		err = c.CheckListed(s.String(), func(entry string) bool { return !strings.HasSuffix(entry, ":secret") })
		if hint == "" {
			require.NoError(t, err, text)
			continue
		}
		require.ErrorAs(t, err, new(*policy.InvalidError), text)
		require.EqualError(t, err, `scope "`+text+`": is not listed in policy.scopes; `+hint)
	}
}

func TestAnEntryThatMatchesNoScopeIsAProblem(t *testing.T) {
	t.Parallel()
	for entry, want := range map[string]string{
		"prod":                  `pattern "prod": must read tenant/kind:name`,
		"*/environment:prod":    `tenant "*": must be`,
		"acme/enviroment:prod":  `kind "enviroment": must be one of`,
		"acme/environment:Prod": `must be written "acme/environment:prod"`,
	} {
		err := policy.Config{Scopes: []string{"acme/custom:*", entry}}.Validate()
		require.ErrorContains(t, err, "policy.scopes[1]: ")
		require.ErrorContains(t, err, want)
	}
}
