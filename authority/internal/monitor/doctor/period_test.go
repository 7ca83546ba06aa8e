package doctor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheDoctorRunsLessOftenWhenMuchIsHeld(t *testing.T) {
	t.Parallel()
	b := embedded(t)
	b.runChecks()
	few := b.doctor.latest.records
	b.node.Hold("acme/environment:one-more", "job")
	b.runChecks()
	require.Equal(t, few+1, b.doctor.latest.records)
	require.Equal(t, b.doctor.runInterval(0), b.doctor.runInterval(few))
	require.Equal(t, 100*time.Second, b.doctor.runInterval(200_000))
}
