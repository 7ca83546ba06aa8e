package usertext_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/usertext"
)

func TestEditDistanceCountsTheEdits(t *testing.T) {
	t.Parallel()
	require.Equal(t, 1, usertext.EditDistance("payements", "payments"))
	require.Equal(t, 3, usertext.EditDistance("kitten", "sitting"))
}
