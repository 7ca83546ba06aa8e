package operator

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestNoReportOfANodeIsNotShownAsZero(t *testing.T) {
	t.Parallel()
	for want, l := range map[string]*pb.Lease{
		"not known yet": {EndReason: "expired", Unsettled: true},
		"not reported":  {EndReason: "expired"},
		"2 or more":     {EndReason: "caller-gone", Unsettled: true, UnknownEffects: 2},
		"2":             {EndReason: "expired", Unsettled: true, Accounted: true, UnknownEffects: 2},
		"0":             {EndReason: "unclaimed"},
	} {
		require.Equal(t, want, formatUnknownEffectCount(l))
	}
}
