package versions_test

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// becomesSite replaces the first replica by the program of a version, with a name.
func (m *machine) becomesSite(name string, v version) {
	m.t.Helper()
	a := m.Replicas[0]
	require.NoError(m.t, a.Stop())
	m.installProgram("forgeyard-authority", v)
	require.NoError(m.t, a.Reconfigure("site", a.SiteSection(name)))
	require.NoError(m.t, a.Restart(m.t.Context()))
}

// addressAndCode is the address and the code of a site.
func (m *machine) addressAndCode() (address, code string) {
	m.t.Helper()
	var own struct{ Code string }
	require.NoError(m.t, json.Unmarshal([]byte(m.userWith(m.new).mustRun("sites", "-o", "json")), &own))
	return "https://" + m.Replicas[0].OperatorAPI, own.Code
}

// retryCommand repeats a command until it works.
func (u user) retryCommand(args ...string) {
	u.t.Helper()
	require.EventuallyWithT(u.t, func(t *assert.CollectT) {
		out, err := u.tryCommand(args...)
		require.NoError(t, err, out)
	}, waitTimeout, 500*time.Millisecond)
}

// joinSite makes m, which is the site west, one of the sites of east.
func (m *machine) joinSite(east *machine) {
	m.t.Helper()
	address, code := m.addressAndCode()
	east.userWith(m.new).retryCommand("sites", "add", "west", address, "--code", code)
	address, code = east.addressAndCode()
	m.userWith(m.new).retryCommand("sites", "join", "east", address, code)
}

// The first release knows no sites, and would grant every scope.
func TestAnOldAuthorityNeverServesASite(t *testing.T) {
	t.Parallel()
	east, west := installRelease(t, firstRelease(t), pgtest.Database(t)), installRelease(t, firstRelease(t), "")
	old := east.Replicas[1]
	onOld := east.StartSidecar(cluster.SidecarConfig{Node: "node-c", Session: steadySession(), Via: old.Nodes})
	east.becomesSite("east", east.new)
	west.becomesSite("west", west.new)

	address, code := west.addressAndCode()
	east.userWith(east.old).startJob(onOld, prod, "true", "--wait", "1m").requireExit(0)
	require.EventuallyWithT(t, func(c *assert.CollectT) { // a replica that has just started refuses for another reason
		out, _ := east.userWith(east.new).tryCommand("sites", "add", "west", address, "--code", code)
		require.Contains(c, out, "a replica of east has an older program")
	}, waitTimeout, 500*time.Millisecond)

	require.NoError(t, old.Pause()) // after ten seconds it counts as stopped
	west.joinSite(east)
	east.userWith(east.new).retryCommand("handover", "acme/*", "--to", "west", "--reason", "it is closer")
	require.NoError(t, old.Resume())
	if out, err := east.userWith(east.old).tryCommand("run", "--socket", onOld.Socket, "--scope", prod, "--wait", "5s", "--", "true"); err == nil {
		promise.Kept(t, errors.New("an old replica that had stood still has granted a scope of west: "+out))
	}

	require.NoError(t, old.Kill())
	east.installProgram("forgeyard-authority", east.old)
	require.ErrorContains(t, old.Restart(t.Context()), "this program knows no sites")

	require.NoError(t, west.Replicas[0].Stop())
	west.installProgram("forgeyard-authority", west.old)
	require.NoError(t, west.Replicas[0].Reconfigure("site", nil))
	require.ErrorContains(t, west.Replicas[0].Restart(t.Context()), "use a newer program")
}

// Sidecars and jobs of an old release are at both sites, from before these were any.
func TestOldSidecarsWorkThroughAHandover(t *testing.T) {
	t.Parallel()
	withBothReleases(t, testOldSidecarsWorkThroughAHandover)
}

func testOldSidecarsWorkThroughAHandover(t *testing.T, from release) {
	east, west := installRelease(t, from, "").startJobs(), installRelease(t, from, "")
	east.becomesSite("east", east.new)
	west.becomesSite("west", west.new)
	west.joinSite(east.machine)
	east.goesOn("at a site")
	require.Contains(t, west.userWith(west.old).startJob(west.nodes[0], prod, "true", "--wait", "1m").requireExit(117), "belongs to site east")

	handover := []string{"handover", "acme/*", "--to", "west", "--reason", "it is closer"}
	east.userWith(east.new).retryCommand(append(handover, "--no-wait")...)
	east.holder.goesOn("during the handover")
	require.Equal(t, east.epoch, east.holder.waitForLine("written "))
	require.NoError(t, east.holder.in.Close())
	east.holder.requireExit(0)
	require.Contains(t, east.next.requireExit(117), "belongs to site west")
	east.userWith(east.new).retryCommand(handover...)

	heir := west.userWith(west.old).startJob(west.nodes[0], prod, putCommand("west")+`; echo "epoch $FORGEYARD_EPOCH"`, "--wait", "1m")
	require.Greater(t, heir.waitForLine("epoch "), east.epoch, "both have 18 digits")
	heir.requireExit(0)
	promise.Kept(t, provider.Judge(append(east.provider.Log(), west.provider.Log()...), true))
}

// Sites are upgraded one after the other.
func TestHandover_WorksBetweenAnUpgradedSiteAndAnOldOne(t *testing.T) {
	t.Parallel()
	east, west := installRelease(t, previousRelease(t), ""), installRelease(t, previousRelease(t), "")
	east.becomesSite("east", east.new)
	west.becomesSite("west", west.old)
	west.joinSite(east)

	var last uint64
	for _, move := range []struct {
		from, to *machine
		name     string
	}{{east, west, "west"}, {west, east, "east"}} {
		move.from.userWith(east.new).retryCommand("handover", "acme/*", "--to", move.name, "--reason", "it is closer")
		j := move.to.userWith(east.old).startJob(move.to.nodes[0], prod, writeOnce, "--wait", "1m")
		epoch := readEpoch(j)
		j.requireExit(0)
		require.Greater(t, epoch, last)
		last = epoch
		move.from.userWith(east.old).startJob(move.from.nodes[0], prod, "true", "--wait", "1m").requireExit(exitRefused)
	}
}
