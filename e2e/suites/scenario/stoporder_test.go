package scenario_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// buildInterval is the time between two builds. The authority learns of an arrival only as exactly as a message
// takes to reach it.
const buildInterval = 750 * time.Millisecond

// builds deploy to prod by appending their number to a file.
type builds struct {
	*busyNode
	mode     lease.Mode
	deployed string

	startedAt map[int]time.Time // by number
	freezes   *freeze.Watcher
}

// requireOrder requires that first has arrived before second. Only a freeze that was longer than the time between
// the two excuses the other order.
func (b *builds) requireOrder(first, second int) {
	if first > second {
		distance := b.startedAt[first].Sub(b.startedAt[second+1]) // a build has arrived when the next one starts
		require.Less(b.t, distance, b.freezes.MeasureLongest(), "build %d was put before build %d", first, second)
	}
}

// readDeployed returns the numbers of the builds that have deployed, in that order.
func (b *builds) readDeployed() []int {
	text, err := os.ReadFile(b.deployed)
	require.NoError(b.t, err)
	var numbers []int
	for line := range strings.FieldsSeq(string(text)) {
		number, err := strconv.Atoi(line)
		require.NoError(b.t, err)
		numbers = append(numbers, number)
	}
	return numbers
}

// buildScripts are the ways in which a shell asks for prod.
var buildScripts = map[string]string{
	"run": `forgeyard run $FLAGS -- sh -c "$DEPLOY"`,
	"acquire": `held=$(forgeyard acquire $FLAGS --for 5m --lineage $NAME)
		eval "$held; $DEPLOY"
		forgeyard release`,
	"http": `call() { curl -fsS --unix-socket "$FORGEYARD_SOCKET" "$@"; }
		body=$(printf '{"scope": "acme/environment:prod", "mode": "%s", "wait": "300s", "detach": "300s",
			"holder": {"kind": "deployment", "id": "%s"}}' $MODE $NAME)
		held=$(call --no-fail --retry 60 --retry-delay 1 --retry-all-errors http://sidecar/v1/acquire -d "$body")
		key=$(echo "$held" | jq -ers 'last | .hold_key')
		eval "$DEPLOY"
		call http://sidecar/v1/release -d "{\"hold_key\": \"$key\"}"`,
}

// startBuild returns a channel that gets the result.
func (b *builds) startBuild(number int, way, socket string) <-chan error {
	name := fmt.Sprintf("build-%02d", number)
	b.startedAt[number] = time.Now()
	deploy := fmt.Sprintf("echo %d >>%s", number, b.deployed)
	if way == "go" {
		ended := make(chan error, 1)
		go func() { ended <- b.deployWithLibrary(socket, name, deploy) }()
		return ended
	}
	const flags = `FLAGS="--scope acme/environment:prod --wait 5m --mode $MODE --holder deployment:$NAME"`
	return b.start(fmt.Sprintf("export FORGEYARD_SOCKET=%s NAME=%s MODE=%s DEPLOY=%q\n%s\n%s", socket, name, b.mode, deploy, flags, buildScripts[way]))
}

func (b *builds) deployWithLibrary(socket, name, deploy string) error {
	library, err := client.Dial(socket)
	if err != nil {
		return err
	}
	defer library.Close()
	prod, err := scope.Parse("acme/environment:prod")
	if err != nil {
		return err
	}
	hold, err := library.Acquire(b.t.Context(), prod, client.Wait(5*time.Minute), client.Mode(b.mode), client.As(lease.HolderDeployment, name))
	if err != nil {
		return err
	}
	if err := <-b.start(deploy); err != nil {
		return err
	}
	_, err = hold.Release(b.t.Context())
	return err
}

// awaitAuthority blocks until a build is queued, or was replaced.
func (b *builds) awaitAuthority(number int, ended <-chan error) {
	name := fmt.Sprintf("build-%02d", number)
	isKnown := func() bool { return len(ended) > 0 || strings.Contains(b.MustRun("waiters"), name) }
	require.Eventually(b.t, isKnown, time.Minute, 50*time.Millisecond, name)
}

// deployDuringRestart lets 20 builds arrive on two runners, while the sidecar of one restarts and prod stays held.
func deployDuringRestart(t *testing.T, mode lease.Mode) *builds {
	b := &builds{
		busyNode:  startBusyNode(t),
		mode:      mode,
		deployed:  filepath.Join(t.TempDir(), "deployed"),
		startedAt: map[int]time.Time{},
		freezes:   freeze.StartWatcher(t.Context()),
	}
	other := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: cluster.LongSession()})
	holder := b.startRun(other, "", "", "--scope", "acme/environment:prod", "--wait", "1m")
	holder.waitUntilStarted()
	var results []<-chan error
	startPair := func(way string, awaitArrival func()) {
		results = append(results, b.startBuild(len(results)+1, way, b.sidecar.Socket))
		awaitArrival()
		<-time.After(buildInterval)
		onOther := b.startBuild(len(results)+1, way, other.Socket)
		results = append(results, onOther)
		b.awaitAuthority(len(results), onOther)
	}

	b.beginStopDuringWrite()
	for i, way := range []string{"run", "acquire", "http", "go", "run", "acquire", "http", "go", "run"} {
		startPair(way, func() { b.awaitLog("a new job waits for the next process", i+1) })
	}
	b.finishHeld()
	b.awaitStop()
	startPair("go", func() {}) // it finds no sidecar
	require.NoError(t, b.sidecar.Restart(t.Context()))
	for i, ended := range results {
		b.awaitAuthority(i+1, ended)
	}

	holder.requireExit(0)
	for _, ended := range results {
		err := <-ended
		if mode == lease.ModeQueue {
			require.NoError(t, err)
		}
	}
	return b
}

// Promise: A job that arrives during a stop of its sidecar keeps its time of arrival.
// Limit: A scope that becomes free meanwhile goes to a job that is queued.
func TestI9_BuildsDuringARestartDeployInTheOrderOfArrival(t *testing.T) {
	t.Parallel()
	b := deployDuringRestart(t, lease.ModeQueue)
	deployed := b.readDeployed()
	require.Len(t, deployed, 20)
	for i, first := range deployed {
		require.Contains(t, deployed, i+1)
		for _, second := range deployed[i+1:] {
			b.requireOrder(first, second)
		}
	}
}

func TestI9_BuildsDuringARestartLeaveTheNewestUnderLatest(t *testing.T) {
	t.Parallel()
	b := deployDuringRestart(t, lease.ModeLatest)
	deployed := b.readDeployed()
	require.Len(t, deployed, 1)
	b.requireOrder(20, deployed[0])
}
