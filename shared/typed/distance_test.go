package typed_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/typed"
)

func TestEditDistanceCountsTheEdits(t *testing.T) {
	t.Parallel()
	require.Equal(t, 1, typed.EditDistance("payements", "payments"))
	require.Equal(t, 3, typed.EditDistance("kitten", "sitting"))
}
