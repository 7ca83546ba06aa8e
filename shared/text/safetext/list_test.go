package safetext_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

func TestJoinFirstCountsTheRestAndKeepsItsArgument(t *testing.T) {
	t.Parallel()
	items := []string{"a", "b", "c"}
	require.Equal(t, "a; and 2 more", safetext.JoinFirst(items, 1, "; "))
	require.Equal(t, "a, b, c", safetext.JoinFirst(items, 3, ", "))
}
