package operator

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestAdviseExpired_PromisesTheTimeOnlyWhereItFollows(t *testing.T) {
	t.Parallel()
	for _, graceLeft := range []time.Duration{0, time.Minute} {
		x := Explanation{
			Holder:    &lease.Summary{},
			GraceLeft: graceLeft,
			Policy:    lease.Policy{OnUncleanEnd: lease.ReconcileAfter, ReopenAfter: time.Hour},
		}
		require.Contains(t, strings.Join(adviseExpired(x), "\n"), "until an operator has checked")
		x.TimesLoss = true
		require.Contains(t, strings.Join(adviseExpired(x), "\n"), "the scope waits for 1h0m0s")
	}
}
