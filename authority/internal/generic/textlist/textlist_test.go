package textlist_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/generic/textlist"
)

func TestJoinFirstCountsTheRestAndKeepsItsArgument(t *testing.T) {
	t.Parallel()
	items := []string{"a", "b", "c"}
	require.Equal(t, "a; and 2 more", textlist.JoinFirst(items, 1, "; "))
	require.Equal(t, "a, b, c", textlist.JoinFirst(items, 3, ", "))
}
