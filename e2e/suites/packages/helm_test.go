package packages_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const chartGuide = "../../../deploy/helm/README.md"

// readKeyCommands returns the first steps of the guide, for a cluster whose API server is the issuer.
func readKeyCommands(t *testing.T) string {
	t.Helper()
	return readCommands(t, chartGuide, "Make the keys") + readCommands(t, chartGuide, "Trust the API server as the issuer")
}

func TestHelmChartOnTheEmbeddedStore(t *testing.T) {
	if !needCluster(t) {
		return
	}
	k := startKubernetes(t)
	k.runScript("IMAGE=localhost/forgeyard:1\n" + readKeyCommands(t))
	k.installAndRunJob()
}

func TestHelmChartOnPostgres(t *testing.T) {
	if !needCluster(t) {
		return
	}
	k := startKubernetes(t)
	rules := filepath.Join(k.dir, "pg_hba.conf")
	require.NoError(t, os.WriteFile(rules, []byte("local all all trust\nhost all all all trust\n"), 0o644))
	require.NoError(t, os.Chmod(k.dir, 0o755))
	db, err := pgtest.New(t.Context(), pgtest.Options{Settings: map[string]string{"listen_addresses": "*", "hba_file": rules}})
	require.NoError(t, err)
	t.Cleanup(db.Stop)
	k.runScript(fmt.Sprintf("IMAGE=localhost/forgeyard:1 DATABASE_URL=postgres://postgres@$NODE:%d/postgres\n", db.Port) +
		readKeyCommands(t) + readCommands(t, chartGuide, "Use Postgres"))
	k.installAndRunJob()
	require.Equal(t, "2 1", k.retryScript(`kubectl -n forgeyard get poddisruptionbudget forgeyard -o 'jsonpath={.status.currentHealthy} {.status.disruptionsAllowed}' | grep '^2'`))
}

// installAndRunJob installs the chart, and lets a job hold a scope through the deletion of a pod, a
// refused upgrade and an accepted one.
func (k kubernetes) installAndRunJob() {
	install := readCommands(k.T, chartGuide, "Install")
	k.runScript(`kubectl label namespace forgeyard pod-security.kubernetes.io/enforce=restricted
		kubectl -n forgeyard create service clusterip forgeyard-authority --tcp 7400
		` + install)
	k.Log(k.runAsOperator(readCommands(k.T, chartGuide, "Use it")))

	provider := k.startProvider()
	k.startJob(provider.url)
	token := provider.awaitToken(k.T)
	require.NotEmpty(k, token)
	const epoch = `forgeyard concurrency explain acme/environment:prod -o json | jq -r '"\(.epoch) \(.state)"'`
	held := k.runAsOperator(epoch)

	began := time.Now()
	k.runScript(`kubectl -n forgeyard delete pod forgeyard-0`)
	k.retryScript(`kubectl -n forgeyard wait --for=condition=Ready pod/forgeyard-0 --timeout=0`)
	k.Logf("the deleted pod was ready again after %.1fs", time.Since(began).Seconds())

	const pods = `kubectl -n forgeyard get pods -l app.kubernetes.io/name=forgeyard-authority -o 'jsonpath={..uid}'`
	before := k.runScript(pods)
	out, err := k.tryScript(install[:len(install)-1] + " --set config.timing.sweeep=1s")
	require.Error(k, err)
	require.Contains(k, out, "forgeyard-prepare")
	require.Contains(k, k.runScript(`kubectl -n forgeyard describe pods -l job-name=forgeyard-prepare`), "sweeep")
	require.Equal(k, before, k.runScript(pods), "a wrong configuration replaces no replica")

	k.runScript(`sed -i 's/^config:$/&\n  quotas: {tenants: [{match: "*", max_leases: 1000000}]}/' values.yaml
		` + install + `kubectl -n forgeyard rollout status statefulset/forgeyard`)
	require.NotEqual(k, before, k.runScript(pods))
	require.Equal(k, held, k.runAsOperator(epoch))

	close(provider.resume)
	require.Equal(k, token, provider.awaitToken(k.T), "the job holds the same lease")
	k.runScript(`kubectl wait --for=condition=Complete job/deploy --timeout=5m`)
	log := k.runScript(`kubectl logs job/deploy -c job`)
	require.Regexp(k, `after the release: .* 4\d\d `, log)
	require.Empty(k, provider.tokens, "the last request has not reached the provider")
	k.Logf("the job wrote with token %s before and after the restarts, and printed:\n%s", token, log)
}

// runAsOperator runs a script of an operator, while a port is forwarded as the guide says.
func (k kubernetes) runAsOperator(script string) string {
	k.Helper()
	defer k.startScript(`exec kubectl -n forgeyard port-forward service/forgeyard 7401 >port-forward.log 2>&1`)()
	const config = "export FORGEYARD_CONFIG=$PWD/keys/operator.yaml\n"
	k.retryScript(config + "forgeyard concurrency leases")
	return k.runScript(config + script)
}

// pausingProvider reports the fencing token of each write. It responds to a read when resume is closed.
type pausingProvider struct {
	url    string
	tokens chan string
	resume chan struct{}
}

func (k kubernetes) startProvider() pausingProvider {
	p := pausingProvider{tokens: make(chan string, 10), resume: make(chan struct{})}
	listener, err := net.Listen("tcp", nodeAddress+":0")
	require.NoError(k, err)
	server := &httptest.Server{
		Listener: listener,
		Config: &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				p.tokens <- r.Header.Get(guard.HeaderToken)
				return
			}
			select {
			case <-p.resume:
			case <-k.Context().Done():
			}
		})},
	}
	server.Start()
	k.Cleanup(server.Close)
	p.url = server.URL
	return p
}

func (p pausingProvider) awaitToken(t *testing.T) string {
	t.Helper()
	select {
	case token := <-p.tokens:
		return token
	case <-time.After(clusterTimeout):
		t.Fatal("the job has not written")
		return ""
	}
}

// setHostAliases sets ALIASES to the hostAliases that a pod needs, because the cluster has no DNS.
const setHostAliases = `ALIASES=$(kubectl get services -A -o json |
	jq '[.items[] | select(.spec.clusterIP != "None") | {ip: .spec.clusterIP, hostnames: ["\(.metadata.name).\(.metadata.namespace).svc"]}]')
`

// startJob starts the job of deploy/kubernetes. It writes twice under its lease, and once after the release.
// The first write goes to the real address, so only --confine gives it a token.
func (k kubernetes) startJob(provider string) {
	k.Helper()
	k.runScript(setHostAliases + `PROVIDER=` + provider + `
		kubectl create configmap forgeyard-ca --from-file=keys/ca.pem
		sed "s|authority.example.com|forgeyard.forgeyard.svc|; s|providers:|&\n      - {name: plans, url: '$PROVIDER'}|" deploy/kubernetes/config.yaml | kubectl create -f -
		work='echo "$FORGEYARD_URL_PLANS" >/run/forgeyard/url
			wget -qO- --post-data first "$PROVIDER/plan"
			until wget -qO- "$PROVIDER"; do sleep 1; done
			until wget -qO- --post-data second "$FORGEYARD_URL_PLANS/plan"; do sleep 1; done'
		job='forgeyard run --confine --scope acme/environment:prod --wait 5m -- sh -ec "$WORK"
			echo "after the release: $(wget -qO- --post-data third "$(cat /run/forgeyard/url)/plan" 2>&1)"'
		kubectl create -f deploy/kubernetes/job.yaml --dry-run=client -o json |
			jq --argjson aliases "$ALIASES" --arg job "$job" --arg work "$work" --arg provider "$PROVIDER" '.spec.template.spec |= (
				.hostAliases = $aliases | .initContainers[0].image = "localhost/forgeyard:1" |
				.containers[0] |= (.image = "localhost/job:1" | .command = ["sh", "-ec", $job] |
					.env += [{name: "WORK", value: $work}, {name: "PROVIDER", value: $provider}]))' |
			kubectl create -f -`)
	k.retryScript(`kubectl logs job/deploy -c job`)
}
