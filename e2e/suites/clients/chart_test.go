package clients_test

import (
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// newChartSite defines render, which prints the objects of the chart. The suite packages installs it.
func newChartSite(t *testing.T) (s *site, render string) {
	s = newSite(t)
	deploy, err := filepath.Abs("../../../deploy")
	require.NoError(t, err)
	s.setenv("DEPLOY=" + deploy)
	return s, `helm template forgeyard "$DEPLOY/helm" --set image=forgeyard `
}

func TestKubernetesAcceptsTheChart(t *testing.T) {
	t.Parallel()
	need(t, false, "helm", "kubectl", "kube-apiserver", "etcd")
	s, render := newChartSite(t)
	front := httptest.NewTLSServer(startAPIServer(s))
	defer front.Close()
	kubectl := "kubectl --server " + front.URL + " --insecure-skip-tls-verify --token dummy --warnings-as-errors "
	s.sh(kubectl + "label namespace default pod-security.kubernetes.io/warn=restricted")
	create := " | " + kubectl + "create --validate=strict --dry-run=server -f -"

	embedded := s.sh(render + create)
	require.Contains(t, embedded, "statefulset.apps/forgeyard created")
	require.NotContains(t, embedded, "poddisruptionbudget", "it would block the drain of a node for ever")
	require.Contains(t, s.sh(render+"--set postgresSecret=db,replicas=3"+create), "poddisruptionbudget.policy/forgeyard created")
}

func TestTheChartRendersTheAlerts(t *testing.T) {
	t.Parallel()
	need(t, false, "helm")
	s, render := newChartSite(t)
	out := s.sh(render + `--set monitoring.enabled=true --set-file "monitoring.alerts=$DEPLOY/prometheus/alerts.yaml" --show-only templates/monitoring.yaml`)
	require.Regexp(t, `(?s)kind: PodMonitor.*kind: PrometheusRule.*\n  groups:\n.*alert: Forgeyard`, out)
}

func TestTheChartRejectsValuesThatCannotWork(t *testing.T) {
	t.Parallel()
	need(t, false, "helm")
	s, render := newChartSite(t)
	for values, want := range map[string]string{
		"image=":                       "image: must name",
		"replicas=2":                   "replicas 2: the embedded store allows one",
		"replicaCount=2":               "replicaCount",
		"config.listen.nodes=:1":       "config.listen.nodes: is set by the chart",
		"config.store.url=postgres://": "put it into the Secret",
		"monitoring.alerts=text":       "needs monitoring.enabled",
	} {
		require.Contains(t, s.sh("! "+render+"--set "+values), want)
	}
}
