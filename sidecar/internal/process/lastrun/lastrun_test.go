package lastrun_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/sidecar/internal/process/lastrun"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestFindCause_NamesOnlyWhatIsKnown(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		formerBoot  string
		silence     time.Duration
		hadOpenWork bool
		want        nodehealth.RestartCause
	}{
		"before the kill timer": {"this", 13 * time.Second, true, nodehealth.AfterCrash},
		"just after it":         {"this", 18 * time.Second, true, nodehealth.AfterStall},
		"long after it":         {"this", time.Minute, true, nodehealth.AfterUnknown},
		"it was not armed":      {"this", 18 * time.Second, false, nodehealth.AfterCrash},
		"another boot":          {"other", 18 * time.Second, true, nodehealth.AfterReboot},
		"no stored session":     {"", time.Second, true, nodehealth.AfterUnknown},
	} {
		f := lastrun.Facts{
			Session:   node.SessionRecord{BootID: c.formerBoot, TTL: 15 * time.Second, Margin: 3 * time.Second},
			BootID:    "this",
			Now:       boottime.Instant(c.silence),
			Interval:  3 * time.Second,
			KillGrace: 2 * time.Second,
		}
		require.Empty(t, f.FindCause(c.hadOpenWork), name)
		f.WasRunning = true
		require.Equal(t, c.want, f.FindCause(c.hadOpenWork), name)
	}
}
