package slowness_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const (
	prometheusAddress = "127.0.0.1:9090"
	shippedRulesDir   = "../../../deploy/prometheus"
	// envAlerts names a file with other alert rules, such as those of a release.
	envAlerts = "FORGEYARD_ALERTS"
)

func needPrometheus(t *testing.T) {
	if _, err := exec.LookPath("prometheus"); err != nil {
		require.Empty(t, os.Getenv("CI"), "CI=true makes this test required: %v", err)
		t.Skip("prometheus is missing: `make deps` installs it")
	}
}

// startPrometheus runs the shipped configuration and rules, in which only the targets are changed.
func (f *fleet) startPrometheus() {
	const dir = "/run/prometheus"
	require.NoError(f.t, os.Mkdir(dir, 0o700))
	f.copyWithChanges(cmp.Or(os.Getenv(envAlerts), shippedRulesDir+"/alerts.yaml"), dir+"/alerts.yaml")
	f.copyWithChanges(shippedRulesDir+"/prometheus.yaml", dir+"/prometheus.yaml",
		"authority-1.example.com:7402", f.replicas[0].opsAddress(),
		"authority-2.example.com:7402", f.replicas[1].opsAddress(),
		`"runner-1.example.com:7410"`, fmt.Sprintf("%q, %q", f.runner.opsAddress, f.bystander.opsAddress))
	server := f.start("prometheus", rootUser, "prometheus",
		"--config.file", dir+"/prometheus.yaml",
		"--storage.tsdb.path", dir+"/data",
		"--web.listen-address", prometheusAddress)
	f.awaitSuccess(server, "curl", "-fsS", "http://"+prometheusAddress+"/-/ready")
}

// awaitScrapes waits until Prometheus has scraped both replicas and both sidecars.
func (f *fleet) awaitScrapes() {
	isScraped := poll.Until(startTimeout, time.Second, func() bool {
		targets, err := queryPrometheus("up == 1")
		return err == nil && len(targets) == 4
	})
	require.True(f.t, isScraped, "Prometheus does not reach each target")
}

// labels are those of one series.
type labels struct {
	AlertName string
	Severity  string
	Instance  string
	Node      string
}

func queryPrometheus(query string) (series []labels, err error) {
	response, err := http.PostForm("http://"+prometheusAddress+"/api/v1/query", url.Values{"query": {query}})
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("query %s: %s", query, response.Status)
	}
	var body struct {
		Data struct{ Result []struct{ Metric labels } }
	}
	if err := json.NewDecoder(response.Body).Decode(&body); err != nil {
		return nil, err
	}
	for _, result := range body.Data.Result {
		series = append(series, result.Metric)
	}
	return series, nil
}

// listPastCriticalAlerts asks the history of Prometheus, which has each evaluation of the rules.
func (f *fleet) listPastCriticalAlerts(state string) (names []string) {
	alerts, err := queryPrometheus(fmt.Sprintf(`max by (alertname) (max_over_time(ALERTS{severity="critical",alertstate=%q}[1h]))`, state))
	require.NoError(f.t, err)
	for _, alert := range alerts {
		names = append(names, alert.AlertName)
	}
	return names
}
