package scenario_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// twoNodes starts an authority with these rules, and two sidecars with these providers.
func twoNodes(t *testing.T, rules []any, providers ...any) (b *bench, one, other *cluster.Sidecar) {
	t.Helper()
	b = startWith(t, "sqlite", map[string]any{"version": 1, "rules": rules})
	more := map[string]any{"providers": providers}
	return b, b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), More: more}),
		b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession(), More: more})
}

// startHolder starts a run whose command says its epoch.
func (b *bench) startHolder(on *cluster.Sidecar, scope string, flags ...string) *command {
	b.t.Helper()
	return b.startRun(on, "", "$FORGEYARD_EPOCH", append([]string{"--scope", scope}, flags...)...)
}

// waitForEpoch waits for the command of startHolder.
func (c *command) waitForEpoch() uint64 {
	c.t.Helper()
	epoch, err := strconv.ParseUint(c.waitUntilStarted(), 10, 64)
	require.NoError(c.t, err)
	return epoch
}

// lastLine is the reason that a run gives for its end.
func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}

func TestOnARunningStackAScopeIsHandedToTheNextJob(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	b, one, other := twoNodes(t, nil)
	next := filepath.Join(t.TempDir(), "next-request")
	build := b.startHolder(one, prod, "--lineage", "release-8", "--hand-on-to", "@"+next)
	built := build.waitForEpoch()
	stranger := b.startHolder(one, prod, "--wait", "10m")
	stranger.waitUntilQueued()
	heir := b.startHolder(other, prod, "--lineage", "release-8", "--heir", "--wait", "10m")
	require.NoError(t, os.WriteFile(next, []byte(heir.waitUntilQueued()), 0o600))
	build.requireExit(0)
	handed := heir.waitForEpoch()
	heir.requireExit(0)
	last := stranger.waitForEpoch()
	stranger.requireExit(0)
	require.Equal(t, []uint64{built + 1, built + 2}, []uint64{handed, last})
	t.Logf("handoff: node-a had epoch %d, its heir on node-b got %d, and the run that had waited longer got %d", built, handed, last)
}

func TestOnARunningStackEachRequirementAdmitsItsHolders(t *testing.T) {
	t.Parallel()
	b, one, other := twoNodes(t, []any{
		map[string]any{"match": "acme/custom:exclusive", "why": "one holder", "requirement": "exclusive"},
		map[string]any{"match": "acme/custom:capacity", "why": "two holders", "requirement": "capacity", "capacity": 2},
		map[string]any{"match": "acme/custom:optimistic", "why": "whoever is up to date", "requirement": "optimistic"},
		map[string]any{"match": "acme/custom:none", "why": "everybody", "requirement": "none"},
	})

	holder := b.startHolder(one, "acme/custom:exclusive")
	holder.waitUntilStarted()
	refusal := lastLine(b.startHolder(other, "acme/custom:exclusive").requireExit(113))
	require.Contains(t, refusal, "is held by")
	holder.requireExit(0)
	t.Logf("exclusive: one run holds, the second exits with 113: %s", refusal)

	unit := func(on *cluster.Sidecar) *command {
		return b.startRun(on, "", "$FORGEYARD_SLOTS", "--scope", "acme/custom:capacity")
	}
	first := unit(one)
	require.Equal(t, "0", first.waitUntilStarted())
	second := unit(other)
	require.Equal(t, "1", second.waitUntilStarted())
	refusal = lastLine(unit(other).requireExit(113))
	first.requireExit(0)
	second.requireExit(0)
	t.Logf("capacity 2: two runs hold the slots 0 and 1, the third exits with 113: %s", refusal)

	first = b.startHolder(one, "acme/custom:optimistic", "--expected-version", "0")
	first.waitUntilStarted()
	refusal = lastLine(b.startHolder(other, "acme/custom:optimistic", "--expected-version", "0").requireExit(117))
	var read struct{ Epoch string }
	require.NoError(t, json.Unmarshal([]byte(b.MustRun("concurrency", "explain", "acme/custom:optimistic", "-o", "json")), &read))
	present, err := epoch.Parse(read.Epoch)
	require.NoError(t, err)
	require.Contains(t, refusal, fmt.Sprintf("the present epoch is %d.%d", present.Generation(), present.Counter()))
	second = b.startHolder(other, "acme/custom:optimistic", "--expected-version", read.Epoch)
	second.waitUntilStarted()
	first.requireExit(0)
	second.requireExit(0)
	t.Logf("optimistic: a run with the present epoch starts beside the holder, one with an older epoch exits with 117: %s", refusal)

	runs := []*command{b.startHolder(one, "acme/custom:none"), b.startHolder(other, "acme/custom:none"), b.startHolder(one, "acme/custom:none")}
	epochs := map[uint64]bool{}
	for _, r := range runs {
		epochs[r.waitForEpoch()] = true
	}
	require.Len(t, epochs, len(runs))
	for _, r := range runs {
		r.requireExit(0)
	}
	t.Logf("none: %d runs hold at once, each with an epoch of its own", len(epochs))
}

func TestOnARunningStackTwoKeysOfOneRequestHaveOneSemanticID(t *testing.T) {
	t.Parallel()
	b, one, other := twoNodes(t, nil)
	b.startPublish(one, "build-7", "--request", "shop 1.4").requireExit(0)
	b.startPublish(other, "build-8", "--request", "shop 1.4").requireExit(0)
	b.startPublish(other, "build-9", "--request", "shop 1.4 with a patch").requireExit(0)
	ids := map[string]string{}
	for _, r := range b.listRequests("succeeded") {
		ids[r.GetName().GetKey()] = r.GetSemanticOperationId()
	}
	require.Len(t, ids, 3)
	require.Equal(t, ids["build-7"], ids["build-8"])
	require.NotEqual(t, ids["build-7"], ids["build-9"])
	t.Logf("semantic id: the keys build-7 and build-8 of one request both have %.19s, another request has %.19s", ids["build-7"], ids["build-9"])
}
