package monitoring_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/lease"
)

// installedSession has the times that `forgeyard-sidecar init` leaves in force.
func installedSession() cluster.Session {
	b := lease.DefaultBudget()
	return cluster.Session{TTL: b.TTL, Interval: b.Interval, UncertainAfter: b.UncertainAfter, KillGrace: b.KillGrace, Margin: b.Margin, Grace: 2 * time.Minute}
}

// startPrometheus runs the shipped configuration and rules against the authority, and returns its address.
// changes are pairs of an old and a new text in these files.
func (s *stack) startPrometheus(changes ...string) string {
	t := s.t
	config := strings.NewReplacer(
		`"authority-1.example.com:7402", "authority-2.example.com:7402"`, strconv.Quote(s.Authority.Ops),
		`"runner-1.example.com:7410"`, "",
	).Replace(string(readFile(t, rulesDir+"/prometheus.yaml")))
	require.NotContains(t, config, "example.com")
	dir := t.TempDir()
	rules := string(readFile(t, rulesDir+"/alerts.yaml"))
	changed := strings.NewReplacer(changes...)
	require.NoError(t, os.WriteFile(dir+"/prometheus.yaml", []byte(changed.Replace(config)), 0o600))
	require.NoError(t, os.WriteFile(dir+"/alerts.yaml", []byte(changed.Replace(rules)), 0o600))

	free, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	address := free.Addr().String()
	require.NoError(t, free.Close())
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file", dir+"/prometheus.yaml", "--storage.tsdb.path", dir+"/data", "--web.listen-address", address)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context kills it
	waitUntil(t, "Prometheus is ready", func() (string, bool) {
		resp, err := http.Get("http://" + address + "/-/ready")
		if err != nil {
			return err.Error(), false
		}
		defer resp.Body.Close()
		return resp.Status, resp.StatusCode == http.StatusOK
	})
	return address
}

// alert is one that is pending or firing.
type alert struct {
	State               string
	ActiveAt            time.Time
	Labels, Annotations map[string]string
}

func listActiveAlerts(t *testing.T, prometheus string) []alert {
	_, body := getFromOps(t, prometheus, "/api/v1/alerts")
	var response struct{ Data struct{ Alerts []alert } }
	require.NoError(t, json.Unmarshal([]byte(body), &response), body)
	return response.Data.Alerts
}

// awaitFiringAlert returns the annotations of the alert about a node.
func awaitFiringAlert(t *testing.T, prometheus, node string) (annotations map[string]string) {
	waitUntil(t, "an alert names "+node, func() (string, bool) {
		alerts := listActiveAlerts(t, prometheus)
		for _, a := range alerts {
			if a.State == "firing" && a.Labels["node"] == node {
				annotations = a.Annotations
			}
		}
		return fmt.Sprint(alerts), annotations != nil
	})
	return annotations
}

func TestPrometheus_NamesAnUncertainNodeBeforeItsGraceEnds(t *testing.T) {
	t.Parallel()
	requirePrometheus(t, "prometheus")
	const prod = "acme/environment:prod"
	s := newStack(t)
	s.StartAuthority(cluster.Serving{})
	sidecar := s.StartSidecar(cluster.SidecarConfig{Node: "edge-7", Session: installedSession()})
	s.MustRun("--socket", sidecar.Socket, "acquire", "--scope", prod, "--wait", "1m", "--for", "1h")
	prometheus := s.startPrometheus()

	require.NoError(t, sidecar.Pause())
	paused := time.Now()
	alert := awaitFiringAlert(t, prometheus, "edge-7")
	t.Logf("after %s: %v", time.Since(paused), alert)
	require.Contains(t, alert["description"], "It is uncertain since")
	require.Contains(t, alert["description"], prod+" ends at")
	require.Contains(t, s.MustRun("explain", prod), "The grace of its session ends in")
	require.Regexp(t, `live +no +(\dm|\d\ds)`, s.MustRun("leases"), "the list counts the grace")
}
