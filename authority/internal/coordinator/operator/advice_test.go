package operator

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestOnlyAScopeThatADataLossHasClosedWarnsOfLostFreezes(t *testing.T) {
	t.Parallel()
	x := Explanation{State: string(lease.Blocked)}
	require.NotContains(t, strings.Join(buildAdvice(x).listSentences(), "\n"), "freezes")
	x.LostData = true
	require.Contains(t, strings.Join(buildAdvice(x).listSentences(), "\n"), "lost recent freezes")
}
