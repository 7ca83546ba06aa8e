//go:build linux

package effect

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCommandsThatDifferInAnyByteAreNotTheSame(t *testing.T) {
	t.Parallel()
	require.NotEqual(t, encodeArgsForComparison([]string{"echo", "\xff"}), encodeArgsForComparison([]string{"echo", "\xfe"}))
}
