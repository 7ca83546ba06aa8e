package operator

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyOneTypingErrorIsAlike(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		mistyped, known string
		want            bool
	}{
		{"acme/environment:prdo", "acme/environment:prod", true},
		{"acme/environment:prodd", "acme/environment:prod", true},
		{"acme/environment:stging", "acme/environment:staging", true},
		{"acme/environment:stacing", "acme/environment:staging", true},
		{"acme/environment:preview-17", "acme/environment:preview-18", false},
		{"acme/environment:preview-1", "acme/environment:preview-12", false},
		{"acme/environment:eu", "acme/environment:us", false},
		{"acme/environment:prod", "acme/infra-env:prod", false},
		{"acme/environment:prod", "umbrella/environment:prod", false},
		{"acme/environment:blue-prod", "acme/environment:prod", false},
	} {
		require.Equal(t, c.want, len(findSimilarScopes(c.mistyped, []string{c.known})) == 1, "%s, %s", c.mistyped, c.known)
	}
}
