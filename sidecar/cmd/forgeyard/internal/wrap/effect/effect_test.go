//go:build linux

package effect

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCommandsThatDifferInAnyByteAreNotTheSame(t *testing.T) {
	t.Parallel()
	require.NotEqual(t, contentOf([]string{"echo", "\xff"}), contentOf([]string{"echo", "\xfe"}))
}
