//go:build linux

package run

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestACommandsNameIsOneLineOfText(t *testing.T) {
	t.Parallel()
	require.Equal(t, "a?b?c?", commandName("/bin/a\nb\u202ec\xff"))
}
