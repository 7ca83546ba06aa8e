package clients_test

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/archtest"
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
	requirePrograms(t, false, "helm", "kubectl", "kube-apiserver", "etcd")
	s, render := newChartSite(t)
	front := httptest.NewTLSServer(startAPIServer(s))
	defer front.Close()
	kubectl := "kubectl --server " + front.URL + " --insecure-skip-tls-verify --token dummy --warnings-as-errors "
	s.runShell(kubectl + "label namespace default pod-security.kubernetes.io/warn=restricted")
	create := " | " + kubectl + "create --validate=strict --dry-run=server -f -"

	embedded := s.runShell(render + create)
	require.Contains(t, embedded, "statefulset.apps/forgeyard created")
	require.NotContains(t, embedded, "poddisruptionbudget", "it would block the drain of a node for ever")
	require.Contains(t, s.runShell(render+"--set postgresSecret=db,replicas=3"+create), "poddisruptionbudget.policy/forgeyard created")
	require.Contains(t, s.runShell(render+adaptedValues(t)+create), "statefulset.apps/forgeyard created")
}

// adaptedValues returns the flags for the example under "Adapt the pods".
func adaptedValues(t *testing.T) string {
	blocks := archtest.CodeBlocks(poll.ReadText("../../../deploy/helm/README.md"), "yaml")
	require.Len(t, blocks, 1)
	file := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(file, []byte(blocks[0]), 0o644))
	return "--set postgresSecret=db,enabled=true -f " + file
}

func TestTheChartAdaptsEachPodAndContainer(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "helm")
	s, render := newChartSite(t)

	out := s.runShell(render + adaptedValues(t))

	const pods, containers = 2, 3
	for text, want := range map[string]int{
		"runAsUser": 0, "fsGroup": 0, "example.com/team: platform": pods, "serviceAccountName: forgeyard": pods, "checksum/config": 1,
		"secretName: forgeyard-pgpass": pods, "secretName: forgeyard-keys": pods,
		"name: HTTPS_PROXY": containers, "key: uri": containers, "mountPath: /etc/forgeyard/keys": containers,
	} {
		require.Equal(t, want, strings.Count(out, text), text)
	}
}

func TestTheChartRendersTheAlerts(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "helm")
	s, render := newChartSite(t)
	out := s.runShell(render + `--set monitoring.enabled=true --set-file "monitoring.alerts=$DEPLOY/prometheus/alerts.yaml" --show-only templates/monitoring.yaml`)
	require.Regexp(t, `(?s)kind: PodMonitor.*kind: PrometheusRule.*\n  groups:\n.*alert: Forgeyard`, out)
}

func TestTheChartRejectsValuesThatCannotWork(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "helm")
	s, render := newChartSite(t)
	for values, want := range map[string]string{
		"image=":                       "image: must name",
		"replicas=2":                   "replicas 2: the embedded store allows one",
		"replicaCount=2":               "replicaCount",
		"config.listen.nodes=:1":       "config.listen.nodes: is set by the chart",
		"config.store.url=postgres://": "put it into the Secret",
		"monitoring.alerts=text":       "needs monitoring.enabled",
	} {
		require.Contains(t, s.runShell("! "+render+"--set "+values), want)
	}
}
