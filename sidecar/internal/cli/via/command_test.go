package via

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
)

// fakeGroup records its signals, and is empty only when a test says so.
type fakeGroup struct {
	signals        []os.Signal
	deadline       time.Duration
	state          groupState
	starting       bool
	unfinishedWork string
}

func (g *fakeGroup) close()                       {}
func (g *fakeGroup) signal(s os.Signal)           { g.signals = append(g.signals, s) }
func (g *fakeGroup) setDeadline(at time.Duration) { g.deadline = at }
func (g *fakeGroup) poll() groupState             { return g.state }

func (g *fakeGroup) isStarting(leftoverRules, time.Duration) bool      { return g.starting }
func (g *fakeGroup) findUnfinishedWork(leftoverRules, []string) string { return g.unfinishedWork }

// pingedAt is when the job has sent the ping of its first permit. That gives TERM 46 s later, and KILL 92 s later.
const pingedAt = 1000 * time.Second

func startCommand() (*command, *fakeGroup, *[]Stop) {
	g := &fakeGroup{}
	var stops []Stop
	c := &command{group: g, say: func(string, ...any) {}, reportStop: func(s Stop) { stops = append(stops, s) }}
	c.setPermit(countPermit(Permit{Ping: pingedAt, TermAfter: 50 * time.Second, KillAfter: 100 * time.Second}))
	return c, g, &stops
}

func TestCommand_EndsWithItsPermit(t *testing.T) {
	t.Parallel()
	c, g, stops := startCommand()
	require.Equal(t, pingedAt+92*time.Second, g.deadline)

	c.endWhatIsDue(pingedAt + 46*time.Second - 1)
	require.Empty(t, g.signals)
	c.endWhatIsDue(pingedAt + 46*time.Second)
	c.endWhatIsDue(pingedAt + 92*time.Second - 1)
	require.Equal(t, []os.Signal{syscall.SIGTERM}, g.signals)
	require.Equal(t, []Stop{{}}, *stops)
	c.endWhatIsDue(pingedAt + 92*time.Second)
	require.Equal(t, []os.Signal{syscall.SIGTERM, syscall.SIGKILL}, g.signals)
	require.Equal(t, End{WasTerminated: true, WasKilled: true, HasExpired: true}, c.end)
}

func TestCommand_IsKilledAtOnceAfterASleep(t *testing.T) {
	t.Parallel()
	c, g, _ := startCommand()
	c.endWhatIsDue(pingedAt + time.Hour)
	require.Equal(t, []os.Signal{syscall.SIGKILL}, g.signals)
}

func TestCommand_EndsOnlyWithItsLastProcess(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		code  int
		stops []Stop
	}{
		"after a success": {code: 0},
		"after a failure": {code: 1, stops: []Stop{{IsAfterFailure: true}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, g, stops := startCommand()
			g.state = groupState{hasExited: true, code: test.code}
			c.endWhatIsDue(pingedAt)

			require.False(t, c.endWhatIsDue(pingedAt+stoprule.LeftoverGrace))
			require.Equal(t, []os.Signal{syscall.SIGTERM}, g.signals)
			require.Equal(t, test.stops, *stops)
			g.state.isEmpty = true
			require.True(t, c.endWhatIsDue(pingedAt+stoprule.LeftoverGrace))
			require.Equal(t, End{Code: test.code}, c.end)
		})
	}
}

func TestCommand_SaysThatItsOutputIsReadAfterASIGPIPE(t *testing.T) {
	t.Parallel()
	c, g, _ := startCommand()
	g.state = groupState{hasExited: true, code: 141, isEmpty: true}
	c.endWhatIsDue(pingedAt)
	require.Equal(t, End{Code: 141, IsOutputRead: true}, c.end)
}

func TestCommand_FailsIfItLeavesUnfinishedWork(t *testing.T) {
	t.Parallel()
	c, g, stops := startCommand()
	g.state = groupState{hasExited: true}
	g.starting = true
	c.endWhatIsDue(pingedAt)
	c.endWhatIsDue(pingedAt + stoprule.LeftoverGrace)
	require.Empty(t, g.signals)

	g.starting = false
	g.unfinishedWork = "a service is down"
	c.endWhatIsDue(pingedAt + 2*stoprule.LeftoverGrace)
	require.Equal(t, []os.Signal{syscall.SIGTERM}, g.signals)
	require.Equal(t, []Stop{{IsAfterFailure: true}}, *stops)
	require.Equal(t, End{Code: ExitUnfinishedWork}, c.end)
}

func TestCommand_MayCleanUpAfterACancel(t *testing.T) {
	t.Parallel()
	c, g, _ := startCommand()
	c.cancel(syscall.SIGINT, pingedAt)
	g.state = groupState{hasExited: true, code: exitInterrupted}
	c.endWhatIsDue(pingedAt)

	c.endWhatIsDue(pingedAt + untoldGrace - 1)
	require.Equal(t, []os.Signal{syscall.SIGINT}, g.signals)
	c.endWhatIsDue(pingedAt + untoldGrace)
	require.Equal(t, []os.Signal{syscall.SIGINT, syscall.SIGTERM}, g.signals)
	require.False(t, c.end.WasKilled)

	c.cancel(syscall.SIGINT, pingedAt)
	c.cancel(syscall.SIGINT, pingedAt)
	require.Equal(t, End{Code: exitInterrupted, WasKilled: true}, c.end)
}

func TestCommand_GetsOneTerm(t *testing.T) {
	t.Parallel()
	cancel := func(c *command) { c.cancel(syscall.SIGTERM, pingedAt) }
	expire := func(c *command) { c.endWhatIsDue(c.permit.termAt) }
	hangUp := func(c *command) { c.cancel(syscall.SIGHUP, pingedAt) }
	for name, test := range map[string]struct {
		causes []func(*command)
		want   []os.Signal
	}{
		"cancel, then permit": {[]func(*command){cancel, expire}, []os.Signal{syscall.SIGTERM}},
		"permit, then cancel": {[]func(*command){expire, cancel}, []os.Signal{syscall.SIGTERM}},
		"two cancels":         {[]func(*command){cancel, cancel}, []os.Signal{syscall.SIGTERM}},
		"HUP in between":      {[]func(*command){cancel, hangUp, expire}, []os.Signal{syscall.SIGTERM, syscall.SIGHUP}},
	} {
		t.Run(name, func(t *testing.T) {
			c, g, _ := startCommand()
			for _, cause := range test.causes {
				cause(c)
			}
			require.Equal(t, test.want, g.signals)
		})
	}
}

func TestTranslateWindowsCode(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		code uint32
		want int
	}{
		"success":             {0, 0},
		"above eight bits":    {256, 256},
		"minus one":           {0xFFFFFFFF, exitFailed},
		"Ctrl-C":              {0xC000013A, exitInterrupted},
		"access violation":    {0xC0000005, exitKilled},
		"exception from .NET": {0xE0434352, exitKilled},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, test.want, translateWindowsCode(test.code)) })
	}
}
