package monitoring_test

import (
	"flag"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

var shippedTimes = flag.Bool("shipped-times", false, "do not shorten the times of the alerts about devices")

// The devices of a faultyLab. One more, acme/device:good, always works.
const (
	failsReset   = "acme/device:fails-reset"
	failsCheck   = "acme/device:fails-check"
	neverRetried = "acme/device:never-retried"
	idleOnDead   = "acme/device:idle"
	heldOnDead   = "acme/device:held"
)

// faultyLab has the hosts lab-1 and lab-2, and a Prometheus.
type faultyLab struct {
	*stack
	lab1, lab2 *cluster.Sidecar
	prometheus string
	alertFor   time.Duration // how long ForgeyardDeviceDown is pending
	alertRange time.Duration // how long it outlasts its series
}

func startFaultyLab(t *testing.T) *faultyLab {
	l := &faultyLab{stack: newStack(t), alertFor: 10 * time.Minute, alertRange: 2 * time.Minute}
	newEntry := func(device, node string) map[string]any {
		return map[string]any{"scope": device, "labels": map[string]any{"model": "imx8"}, "nodes": []string{node}}
	}
	l.startReplica(cluster.Serving{More: map[string]any{"devices": []any{
		newEntry("acme/device:good", "lab-1"), newEntry(failsReset, "lab-1"), newEntry(failsCheck, "lab-1"), newEntry(neverRetried, "lab-1"),
		newEntry(idleOnDead, "lab-2"), newEntry(heldOnDead, "lab-2"),
	}}})
	// The hook records its runs, and fails while the file "broken" exists.
	hook := []string{"/bin/sh", "-c", `cd "$0" && echo "$FORGEYARD_SCOPE" >>runs && ! test -e broken`, l.Dir}
	l.lab1 = l.startSidecar("lab-1",
		cluster.Cleaning{Match: failsReset, Command: hook, Timeout: time.Minute, Every: time.Hour},
		cluster.Cleaning{Match: failsCheck, Command: hook, Timeout: time.Minute, Every: 10 * time.Second},
		cluster.Cleaning{Match: neverRetried, Command: hook, Timeout: time.Minute})
	l.lab2 = l.startSidecar("lab-2", cluster.Cleaning{Match: heldOnDead, Command: []string{"/bin/true"}, Timeout: time.Minute})
	waitUntil(t, "the authority has seen both hosts", func() (string, bool) {
		_, metrics := getFromOps(t, l.Authority.Ops, "/metrics")
		return metrics, !strings.Contains(metrics, "concurrency_device_down{")
	})
	if *shippedTimes {
		l.prometheus = l.startPrometheus()
		return l
	}
	l.alertFor = 10 * time.Second
	l.alertRange = 30 * time.Second
	l.prometheus = l.startPrometheus("_interval: 15s", "_interval: 1s", "for: 10m", "for: 10s", "device_down[2m]", "device_down[30s]")
	return l
}

// breakDevices makes every hook of lab-1 fail, and kills lab-2 in the middle of a job.
func (l *faultyLab) breakDevices() {
	l.acquireScope(l.lab2, heldOnDead)
	require.NoError(l.t, l.lab2.Kill())
	require.NoError(l.t, os.WriteFile(filepath.Join(l.Dir, "broken"), nil, 0o600))
	for _, device := range []string{failsReset, neverRetried} {
		l.MustRun("--socket", l.lab1.Socket, "run", "--scope", device, "--wait", "1m", "--", "true")
	}
}

func (l *faultyLab) repairDevices() {
	require.NoError(l.t, os.Remove(filepath.Join(l.Dir, "broken")))
	l.MustRun("reopen", neverRetried, "--seen", "it boots again")
	require.NoError(l.t, l.lab2.Restart(l.t.Context()))
}

func (l *faultyLab) countHookRuns(device string) int {
	return strings.Count(string(readFile(l.t, filepath.Join(l.Dir, "runs"))), device)
}

// listDeviceAlerts returns the alerts ForgeyardDeviceDown, by device.
func (l *faultyLab) listDeviceAlerts() map[string]alert {
	alerts := map[string]alert{}
	for _, a := range listActiveAlerts(l.t, l.prometheus) {
		if a.Labels["alertname"] == "ForgeyardDeviceDown" {
			alerts[a.Labels["scope"]] = a
		}
	}
	return alerts
}

// awaitFiringAlerts fails if an alert starts to be pending a second time.
func (l *faultyLab) awaitFiringAlerts(want int) (alerts map[string]alert) {
	waitUpTo(l.t, l.alertFor+3*time.Minute, "the alerts fire", func() (string, bool) {
		former := alerts
		alerts = l.listDeviceAlerts()
		for device, a := range former {
			require.Equal(l.t, a.ActiveAt, alerts[device].ActiveAt, device)
		}
		firing := 0
		for _, a := range alerts {
			if a.State == "firing" {
				firing++
			}
		}
		return fmt.Sprint(alerts), firing >= want
	})
	return alerts
}

// hasScrapedAfter reports whether Prometheus has a sample of the authority that is younger than at.
func (l *faultyLab) hasScrapedAfter(at time.Time) bool {
	query := fmt.Sprintf("timestamp(concurrency_devices) > %d", at.Unix())
	_, body := getFromOps(l.t, l.prometheus, "/api/v1/query?query="+url.QueryEscape(query))
	return strings.Contains(body, `"value"`)
}

// readCases returns the text of the cases on the first page of the dashboard.
func (l *faultyLab) readCases() string {
	roots, err := identity.LoadPool(l.Authority.CA)
	require.NoError(l.t, err)
	browser := web.New(l.Authority.OperatorAPI, roots)
	require.NoError(l.t, browser.SignIn(l.t.Context(), string(readFile(l.t, l.Authority.AdminTokenFile))))
	page, err := browser.Get(l.t.Context(), "/")
	require.NoError(l.t, err)
	_, cases, _ := strings.Cut(page.HTML, `<ul class="cases">`)
	cases, _, _ = strings.Cut(cases, "</ul>")
	return strings.ReplaceAll((&web.Page{HTML: "<main>" + cases}).Text(), "device: ", "device:")
}

func TestPrometheus_NamesEachDeviceThatCannotWorkUntilItIsBack(t *testing.T) {
	t.Parallel()
	requirePrometheus(t, "prometheus")
	l := startFaultyLab(t)
	hosts := map[string]string{failsReset: "lab-1", failsCheck: "lab-1", neverRetried: "lab-1", idleOnDead: "lab-2", heldOnDead: "lab-2"}

	l.breakDevices()
	brokenAt := time.Now()
	fired := l.awaitFiringAlerts(len(hosts))
	cases := l.readCases()
	t.Logf("after %s, Needs you: %s", time.Since(brokenAt), cases)
	require.Len(t, fired, len(hosts))
	for device, host := range hosts {
		t.Log(fired[device].Annotations["summary"])
		require.Contains(t, fired[device].Annotations["summary"], device+" on "+host+" cannot work")
		require.Contains(t, cases, device)
	}
	require.Contains(t, cases, "2 devices cannot work, because lab-2 is down")
	require.NotContains(t, cases, "device:good")

	require.NoError(t, l.Authority.Kill())
	require.NoError(t, l.Authority.Resurrect(t.Context()))
	restartedAt := time.Now()
	resets := l.countHookRuns(failsReset)
	checks := l.countHookRuns(failsCheck)
	waitUpTo(t, l.alertRange+2*time.Minute, "the alerts outlast the restart and a retry", func() (string, bool) {
		require.Equal(t, fired, l.listDeviceAlerts())
		isRetried := l.countHookRuns(failsReset) > resets && l.countHookRuns(failsCheck) > checks
		return fmt.Sprint("retried: ", isRetried), isRetried && l.hasScrapedAfter(restartedAt.Add(l.alertRange+5*time.Second))
	})

	l.repairDevices()
	repairedAt := time.Now()
	waitUpTo(t, l.alertRange+3*time.Minute, "the alerts end", func() (string, bool) {
		alerts := l.listDeviceAlerts()
		return fmt.Sprint(alerts), len(alerts) == 0
	})
	t.Logf("the alerts have ended %s after the repair, and %d runs of the hook", time.Since(repairedAt), l.countHookRuns(failsReset))
	require.NotContains(t, l.readCases(), "device:")
}
