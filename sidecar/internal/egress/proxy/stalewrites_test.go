package proxy_test

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

type reportedTotals []stale.Total

func (r *reportedTotals) ReportRejectedWrites(_ context.Context, totals []stale.Total) ([]string, error) {
	*r = append(*r, totals...)
	return nil, nil
}

func TestStaleWrites_AreCountedAndAFloodIsNotRecorded(t *testing.T) {
	t.Parallel()
	counter := stale.NewCounter()
	b := setup(t, "127.0.0.1:1", options{stale: counter})
	b.publishHold(func(t *ownership.Term) { t.State = ownership.Lost })
	for range 99 {
		resp, body := b.sendRequest(http.MethodPut, "/prod?token=secret", "v42")
		b.requireRefusal(resp, body, "lost")
	}
	b.gate.Forget(b.hold.Term.Key)
	for _, method := range []string{http.MethodPost, http.MethodGet} {
		resp, body := b.sendRequest(method, "/late", "")
		b.requireRefusal(resp, body, "no-hold")
		require.Contains(t, body, "the lease of run:r on acme/environment:prod ended at")
	}

	var totals reportedTotals
	counter.Report(t.Context(), &totals)
	require.Equal(t, reportedTotals{{Scope: b.hold.Term.Scope, Lease: "L1", Epoch: 42, Writes: 100, First: "PUT /prod at p"}}, totals)
	require.Len(t, b.journal.List(journal.Filter{}), 20)
	lines := b.logs.FilterMessage("effect refused").All()
	require.Len(t, lines, 22, "the first 20 writes, the 100th, and the read")
	require.Subset(t, lines[20].ContextMap(), map[string]any{"scope": "acme/environment:prod", "holder": "run:r", "rejected_writes": uint64(100)})
}

func TestStaleWrites_AreNamedByTheirRouteAndNotByTheirPath(t *testing.T) {
	t.Parallel()
	counter := stale.NewCounter()
	hook := route.Route{Name: "trigger", Path: "/hooks/*", Kind: route.Mutation}
	b := setup(t, "127.0.0.1:1", options{stale: counter, routes: []route.Route{hook}})
	b.publishHold(func(t *ownership.Term) { t.State = ownership.Lost })
	resp, body := b.sendRequest(http.MethodPost, "/hooks/sesame", "")
	b.requireRefusal(resp, body, "lost")

	var totals reportedTotals
	counter.Report(t.Context(), &totals)
	require.Len(t, totals, 1)
	require.Equal(t, "trigger at p", totals[0].First)
}

func TestStaleWrites_TellAnotherUserNothing(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	counter := stale.NewCounter()
	b := setup(t, "127.0.0.1:1", options{stale: counter})
	b.publishHold(func(t *ownership.Term) { t.UID++ })
	b.gate.Forget(b.hold.Term.Key)
	curl := exec.Command("curl", "--silent", "--noproxy", "*", "-X", "PUT", "-d", "x", b.proxyURL("/prod"))
	if os.Getuid() == 0 { // root may use every hold
		const nobody = 65534
		curl.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	body, err := curl.Output()
	require.NoError(t, err)
	require.Contains(t, string(body), `"code":"no-hold"`)
	require.NotContains(t, string(body), "acme")

	var totals reportedTotals
	counter.Report(t.Context(), &totals)
	require.Empty(t, totals)
}
