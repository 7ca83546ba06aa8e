package clients_test

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/testkit/archtest"
)

const chartGuide = "../../../deploy/helm/README.md"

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
	blocks := archtest.CodeBlocks(poll.ReadText(chartGuide), "yaml")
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

// Helm applies the defaults of a new chart at an upgrade, so a rule in them would change the policy of each release.
func TestChart_HasNoPolicyByDefault(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "helm")
	s, render := newChartSite(t)
	require.NotContains(t, renderConfig(s, render), "policy")
}

func TestChart_GuideSetsTheTimedBlockOfInit(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "helm")
	s, render := newChartSite(t)
	s.setenv("IMAGE=forgeyard")
	const withoutCluster = "kubectl() { :; }; jq() { echo https://issuer.example.com; }\n"
	s.runShell(withoutCluster + archtest.CodeBlocks(poll.ReadText(chartGuide), "sh")[0])
	config := strings.ReplaceAll(renderConfig(s, render+"-f values.yaml "), "/etc/forgeyard/keys", s.work+"/keys")
	fromChart := s.writeServerFile("authority.yaml", config)
	s.runShell(`forgeyard-authority init --dir team --data-dir team/data --user "$(id -u)" --reopen-after 5m`)

	fixture.RequireTimedBlock(t, s.runShell("forgeyard-authority check-config --scope acme/environment:prod -c "+fromChart))
	require.Equal(t, readPolicy(t, s.work+"/team/authority.yaml"), readPolicy(t, fromChart))
}

// renderConfig returns the authority.yaml of the chart.
func renderConfig(s *site, render string) string {
	var configMap struct{ Data map[string]string }
	require.NoError(s.t, yaml.Unmarshal([]byte(s.runShell(render+"--show-only templates/config.yaml")), &configMap))
	require.Contains(s.t, configMap.Data, "authority.yaml")
	return configMap.Data["authority.yaml"]
}

func readPolicy(t *testing.T, file string) map[string]any {
	text := strings.ReplaceAll(poll.ReadText(file), "5m0s", "5m") // as init writes it
	var config struct{ Policy map[string]any }
	require.NoError(t, yaml.Unmarshal([]byte(text), &config))
	return config.Policy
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
