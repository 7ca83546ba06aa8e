package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
)

func newSelectorLab(t *testing.T) lab {
	return newLab(t,
		phone("old", "flaky=yes,model=pixel7,os=13"), phone("new", "model=pixel8,os=14"), phone("board", "model=rpi (5),sum==a"))
}

func TestSelectors_ChooseAndListTheSameDevice(t *testing.T) {
	t.Parallel()
	l := newSelectorLab(t)
	for selector, want := range map[string]string{
		"os,os!=13": "new", "os notin (13,14)": "board", "flaky": "old", "!flaky,os": "new", "!os": "board",
		"model in (rpi (5),rpi4)": "board", "model==pixel8": "new", "os == 13": "old", "sum==a": "board",
		"os=14,model!=pixel6,!broken,!ios": "new",
	} {
		a := l.askForAny(selector)
		require.Equal(t, lease.Acquired, a.Code, "%s: %s", selector, a.Detail)
		require.Equal(t, want, a.Lease.Scope.Name(), selector)
		l.release(a.Lease)

		listed, err := l.at.Operators.Devices(t.Context(), inmemory.Admin("sre"), operator.DeviceQuery{Labels: selector})
		require.NoError(t, err)
		require.Len(t, listed.Rows, 1, selector)
		require.Equal(t, want, listed.Rows[0].Scope.Name(), selector)
	}
}

func TestSelectors_AMisspeltOneIsRefusedWithWhatExists(t *testing.T) {
	t.Parallel()
	l := newSelectorLab(t)
	for selector, want := range map[string]string{
		"modle in (pixel8)":     "the labels of the devices are: flaky, model, os, sum",
		"os in (11,12),!broken": "there are devices with: os=13, os=14",
		"pixel8":                "did you mean model=pixel8?",
		"modle!=pixel7":         "did you mean model?",
		"!flakey":               "did you mean flaky?",
		"model notin (pixle7)":  "did you mean model=pixel7?",
		"model!=Pixel7":         "did you mean model=pixel7?",
	} {
		a := l.askForAny(selector)
		require.Equal(t, lease.Rejected, a.Code, selector)
		require.Contains(t, a.Detail, want)
	}
}

func TestSelectors_AStoredWaiterIsNoWiderForAnOlderReplica(t *testing.T) {
	t.Parallel()
	l := newSelectorLab(t)
	held := l.askForAny("model=pixel8").Lease
	require.Equal(t, lease.Queued, l.askFor("@any", inmemory.Acquisition{Any: []string{"os,!flaky"}, Wait: time.Hour}).Code)
	l.passRecheck(l.session)
	stored := l.set().Waiters[0]
	require.Equal(t, []string{"!flaky,os"}, stored.Selectors())

	ask := stored.Devices[0]
	require.False(t, held.Labels.Contains(ask.Labels), "release 0.4 matches like this")
	ask.Selector = "" // and drops this field when it stores the waiter
	require.False(t, ask.Wanted().Matches(held.Labels))

	l.release(held)
	require.Equal(t, map[string]string{"new": stored.ID}, l.holders())
}
