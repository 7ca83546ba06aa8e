package devices_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// acquireOverHTTP returns the body of the response.
func acquireOverHTTP(t *testing.T, node *cluster.Sidecar, request string) string {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", node.Socket)
	}
	c := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := c.Post("http://localhost/v1/acquire", "application/json", strings.NewReader(request))
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return string(body)
}

func TestShortage_EveryCallerLearnsOfTheLoanAndTheOtherHost(t *testing.T) {
	t.Parallel()
	const loanEnd = "lease is due to end at "
	const otherHost = "free on other hosts (lab-2)"
	here := phoneEntry(1)
	here["nodes"] = []string{"lab-1"}
	there := phoneEntry(2)
	there["nodes"] = []string{"lab-2"}
	l := startLab(t, cluster.Serving{}, here, there)
	node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
	l.startNode(cluster.SidecarConfig{Node: "lab-2"})
	require.NotNil(t, borrower{lab: l, node: node, isRemote: true}.acquire("--any model=pixel8 --for 3h --lineage desk"))

	c, err := client.Dial(node.Socket)
	require.NoError(t, err)
	defer c.Close()
	l.waitUntil("a Go program gets both hints", func() bool {
		_, err := c.AcquireAny(t.Context(), []string{"model=pixel8"})
		require.Error(t, err)
		return strings.Contains(err.Error(), loanEnd) && strings.Contains(err.Error(), otherHost)
	})

	const busy = 113
	for way, text := range map[string]string{
		"run":     l.runForgeyard(node, busy, "run", "--any", "model=pixel8", "--", "true"),
		"acquire": l.runForgeyard(node, busy, "acquire", "--any", "model=pixel8", "--for", "1h", "--lineage", "other"),
		"HTTP":    acquireOverHTTP(t, node, `{"any": ["model=pixel8"], "holder": {"kind": "run", "id": "web"}}`),
	} {
		require.Contains(t, text, loanEnd, way)
		require.Contains(t, text, otherHost, way)
	}
	byName := acquireOverHTTP(t, node, `{"scope": "acme/device:rack-1", "holder": {"kind": "run", "id": "web"}}`)
	require.Contains(t, byName, loanEnd)
	require.Contains(t, byName, `"until"`)

	waiting := l.startJob(node, "true", "--any", "model=pixel8")
	for line := ""; !strings.Contains(line, otherHost); {
		line = waiting.awaitQueued()
	}
}

func TestAcquire_GetsTheDeviceThatIsKeptForAJobBehindItsProcess(t *testing.T) {
	t.Parallel()
	const busy = 113
	for _, tt := range []struct {
		name          string
		first, second []string
		jobs          [2]string // the CI job of each call
		want          int
	}{
		{name: "no lineage"},
		{name: "a lineage and none", first: []string{"--lineage", "job-1"}},
		{name: "two lineages", first: []string{"--lineage", "job-1"}, second: []string{"--lineage", "job-2"}},
		{name: "two CI jobs", jobs: [2]string{"ci-1", "ci-2"}, want: busy},
		{name: "a wait names the job too", jobs: [2]string{"ci-1", "ci-2"}, second: []string{"--wait", "3s"}, want: busy},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			l := startLab(t, cluster.Serving{}, phoneEntry(1), phoneEntry(2))
			node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
			args := []string{"acquire", "--any", "model=pixel8", "--for", "1h", "--pid", strconv.Itoa(os.Getpid())}
			acquire := func(job string, more []string, want int) string {
				cmd := l.JobCommand(node, slices.Concat(args, more)...)
				cmd.Env = append(cmd.Env, "FORGEYARD_JOB_ID="+job)
				code, said := fixture.Run(cmd)
				require.Equal(t, want, code, said)
				return said
			}
			acquire(tt.jobs[0], tt.first, 0)
			l.startJob(node, "", "--any", "model=pixel8", "--any", "model=pixel8", "--holder", "run:pair").awaitQueued()
			l.awaitStates("held kept")

			said := acquire(tt.jobs[1], tt.second, tt.want)

			require.Equal(t, tt.want == busy, strings.Contains(lastLine(said), "run:pair goes first"), said)
		})
	}
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
