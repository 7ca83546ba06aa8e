package scenario_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const settingsScope = "acme/custom:settings"

// counterBench increments a counter with the optimistic recipe. A caller runs the commands in $AFTER_READ
// and $BEFORE_SAVE at those points.
type counterBench struct {
	*recipeBench
	recipe string
	// asOperator is a variable with which `forgeyard explain` asks the authority, and not the sidecar.
	asOperator string
}

func startCounterBench(t *testing.T) *counterBench {
	t.Helper()
	b := startRecipeBench(t)
	b.writeFile("counter", "0")
	b.writeFile("save-settings", "#!/bin/sh -e\neval \"$BEFORE_SAVE\"; printf $((READ + 1)) >counter\n")
	const read = `export READ="$(cat counter)"; eval "$AFTER_READ"`
	printed := readCodeBlock(t, policiesPage, "./save-settings")
	return &counterBench{
		recipeBench: b,
		recipe:      regexp.MustCompile(`# Read the settings.*`).ReplaceAllLiteralString(printed, read),
		asOperator:  defaultpath.ConfigVariable + "=" + b.Authority.OperatorConfig,
	}
}

func (b *counterBench) requireCounter(want int) {
	b.t.Helper()
	require.Equal(b.t, strconv.Itoa(want), poll.ReadText(filepath.Join(b.work, "counter")))
}

// readEvidence returns what a Go program learns of the scope.
func (b *counterBench) readEvidence() client.Evidence {
	b.t.Helper()
	settings, err := scope.Parse(settingsScope)
	require.NoError(b.t, err)
	c, err := client.Dial(b.runners[1].Socket)
	require.NoError(b.t, err)
	defer c.Close()
	evidence, err := c.Evidence(timeoutContext(b.t, waitTimeout), settings)
	require.NoError(b.t, err)
	return evidence
}

// waitUntilFree is needed because a run can exit before the authority has stored its release.
func (b *counterBench) waitUntilFree() {
	b.t.Helper()
	require.True(b.t, poll.Until(waitTimeout, 20*time.Millisecond, func() bool { return b.readEvidence().IsFree }))
}

func TestOptimisticRecipe_TwoWorkersLoseNoIncrement(t *testing.T) {
	t.Parallel()
	increments := 10
	if os.Getenv("LONG") != "" {
		increments = 100
	}
	b := startCounterBench(t)
	loop := fmt.Sprintf(`for i in $(seq %d); do
		until %s do
			[ $? = 117 ] || exit 1
			echo retrying
		done
	done`, increments, b.recipe)

	// A save takes time, so that the other worker reads during it. A correct recipe passes with any duration.
	const slowSave = "BEFORE_SAVE=sleep 0.3"
	workers := []*recipeCaller{b.startCaller(0, loop, slowSave), b.startCaller(1, loop, slowSave, b.asOperator)}
	retries := 0
	for _, worker := range workers {
		worker.timeout = 10 * time.Minute
		retries += strings.Count(worker.requireExit(0), "retrying\n")
	}
	b.requireCounter(2 * increments)
	t.Logf("the counter is %d after %d retries", 2*increments, retries)
}

func TestOptimisticRecipe_RefusesStaleReads(t *testing.T) {
	t.Parallel()
	b := startCounterBench(t)
	startReader := func(variables ...string) *recipeCaller {
		return b.startCaller(1, b.recipe, append(variables, "AFTER_READ=echo prepared; cat")...).waitForText("prepared")
	}
	// In the first round the scope has never been used.
	for round := range 2 {
		b.waitUntilFree()
		readers := []*recipeCaller{startReader(), startReader(b.asOperator)}
		writer := b.startCaller(0, b.recipe, b.asOperator, "BEFORE_SAVE=echo saving; cat").waitForText("saving")
		require.False(t, b.readEvidence().IsFree)
		readers = append(readers, startReader(), startReader(b.asOperator))
		writer.requireExit(0)
		for _, reader := range readers {
			require.Contains(t, reader.requireExit(117), "shows that the scope is free")
		}
		b.requireCounter(round + 1)
	}
}

func TestOptimisticRecipe_ContinuesAfterAFailure(t *testing.T) {
	t.Parallel()
	b := startCounterBench(t)
	b.startCaller(0, b.recipe, "BEFORE_SAVE=false").requireExit(1)
	b.waitUntilFree()
	b.startCaller(1, b.recipe).requireExit(0)
	b.requireCounter(1)
}

func TestOptimisticRecipe_RefusesReadsOfABlockedScope(t *testing.T) {
	t.Parallel()
	b := startCounterBench(t)
	b.startCaller(0, b.recipe, "BEFORE_SAVE=forgeyard effect --provider settings --operation save -- false").requireExit(1)
	isBlocked := func() bool { return b.readEvidence().Checklist != nil }
	require.True(t, poll.Until(waitTimeout, 20*time.Millisecond, isBlocked))
	require.False(t, b.readEvidence().IsFree)
	b.startCaller(1, b.recipe).requireExit(117)

	// The write with the unknown outcome lands after the next caller has read.
	reader := b.startCaller(1, b.recipe, "AFTER_READ=echo prepared; cat").waitForText("prepared")
	b.writeFile("counter", "1")
	unknown := b.readEvidence().Effects[0].Effect.ID
	b.MustRun("reopen", settingsScope, "--effect", unknown, "--outcome", "succeeded", "--seen", "the counter is 1")
	reader.requireExit(117)
	b.startCaller(1, b.recipe).requireExit(0)
	b.requireCounter(2)
}
