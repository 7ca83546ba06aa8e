package effect_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
)

func TestACallWithAKeyIsNoKilledCommand(t *testing.T) {
	t.Parallel()
	require.True(t, effect.Effect{Provider: "command"}.IsKilledCommand())
	require.False(t, effect.Effect{Provider: "command", Key: "release-41"}.IsKilledCommand())
	require.False(t, effect.Effect{Provider: "helm"}.IsKilledCommand())
}
