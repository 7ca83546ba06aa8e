package clients_test

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const (
	deployerAccount = "system:serviceaccount:default:deployer"
	longPodName     = "deploy-shop-to-production-x7k2p-run-database-migrations-template-1404075885"
	ofPod           = " --bound-object-kind Pod --bound-object-name " + longPodName
)

// joinBench is an API server that issues tokens, and an authority that has its keys.
type joinBench struct {
	*site
	kubectl   string
	authority *cluster.Authority
	rule      map[string]any
}

func newJoinBench(t *testing.T) *joinBench {
	t.Helper()
	b := &joinBench{site: newSite(t)}
	front := httptest.NewTLSServer(startAPIServer(b.site))
	t.Cleanup(front.Close)
	b.kubectl = "kubectl --server " + front.URL + " --insecure-skip-tls-verify --token dummy "
	b.runShell(joinLines(b.kubectl+"create serviceaccount deployer", b.kubectl+"create serviceaccount guest",
		b.kubectl+"run "+longPodName+` --image job --labels app=deploy --overrides '{"spec": {"serviceAccountName": "deployer", "containers": [{"name": "job", "image": "job"}]}}'`))
	b.rule = map[string]any{
		"keys_file": b.writeServerFile("cluster.jwks", b.runShell(b.kubectl+"get --raw /openid/v1/jwks")), "audience": "forgeyard",
		"claims": map[string]any{"sub": deployerAccount}, "tenants": []string{"acme"},
		"nodes": []string{"deploy-*"}, "node_from_claims": "{kubernetes.io/pod/name}",
	}
	keys := filepath.Join(b.dir, "authority")
	b.authority = fixture.NewIn(t, b.dir).StartAuthority(cluster.Serving{More: map[string]any{
		"join": []any{b.rule},
		"tls":  map[string]any{"certificate": keys + "/server.pem", "key": keys + "/server-key.pem", "ca": keys + "/ca.pem", "node_ca_key": keys + "/ca-key.pem"},
	}})
	b.setenv("FORGEYARD_CONFIG=" + b.authority.OperatorConfig)
	return b
}

func (b *joinBench) createToken(arguments string) string {
	return strings.TrimSpace(b.runShell(b.kubectl + "create token " + arguments))
}

// backdateToken signs a token again with the key of the API server, as if it were two hours old. The API
// server issues no token for less than ten minutes.
func (b *joinBench) backdateToken(text string) string {
	token, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.ES256})
	require.NoError(b.t, err)
	var claims map[string]any
	require.NoError(b.t, token.UnsafeClaimsWithoutVerification(&claims))
	for _, name := range []string{"iat", "nbf", "exp"} {
		claims[name] = int64(claims[name].(float64)) - 7200
	}
	file, err := os.ReadFile(filepath.Join(b.dir, "accounts.pem"))
	require.NoError(b.t, err)
	block, _ := pem.Decode(file)
	require.NotNil(b.t, block)
	key, err := x509.ParseECPrivateKey(block.Bytes)
	require.NoError(b.t, err)
	options := new(jose.SignerOptions).WithHeader("kid", token.Headers[0].KeyID)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, options)
	require.NoError(b.t, err)
	text, err = jwt.Signed(signer).Claims(claims).Serialize()
	require.NoError(b.t, err)
	return text
}

// configureSidecar writes the files of a job's sidecar, and returns the path of its configuration.
func (b *joinBench) configureSidecar(node, token string) string {
	dir, err := os.MkdirTemp(b.dir, "pod")
	require.NoError(b.t, err)
	name := filepath.Base(dir)
	return b.writeServerFile(name+".yaml", fmt.Sprintf(
		"{node: %q, data_dir: %q, local: {socket: %q}, job: {enabled: true}, authority: {addresses: [%q], people_address: %q, ca_file: %q, join_token_file: %q}}",
		node, dir, filepath.Join(b.dir, "sidecar.sock"), b.authority.Nodes, b.authority.OperatorAPI, b.authority.CA, b.writeServerFile(name+".token", token)))
}

// runRefusedSidecar returns what a sidecar prints that cannot join.
func (b *joinBench) runRefusedSidecar(node, token string) string {
	return b.runShell("forgeyard-sidecar run --log.level error -c " + b.configureSidecar(node, token) + " || [ $? = 1 ]")
}

func (b *joinBench) requireRefusal(node, token, reason string) {
	b.t.Helper()
	out := b.runRefusedSidecar(node, token)
	b.t.Log(strings.TrimSpace(out))
	require.Contains(b.t, out, reason)
	require.NotContains(b.t, out, "rpc error")
	require.NotContains(b.t, out, token)
}

func TestASidecarJoinsWithATokenOfKubernetes(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "kubectl", "kube-apiserver", "etcd")
	b := newJoinBench(t)
	token := b.createToken("deployer --audience forgeyard" + ofPod)

	b.requireRefusal(longPodName, b.createToken("guest --audience forgeyard"), `its claim sub is "system:serviceaccount:default:guest"`)
	b.requireRefusal(longPodName, b.createToken("deployer --audience vault"+ofPod), `its audience is "vault"`)
	b.requireRefusal(longPodName, b.backdateToken(token), "it expired on")
	b.requireRefusal("runner-1", token, "allows the node names deploy-*, not runner-1")
	b.requireRefusal("deploy-other", token, `allows it the node name "`+longPodName+`", not deploy-other`)
	b.requireRefusal("deploy-1", strings.TrimSpace(b.runShell("forgeyard token create --tenant acme")), "reserves the node name deploy-1")
	b.requireRefusal("runner-1", strings.TrimSpace(b.runShell("forgeyard token create --tenant acme --node 'lab-*'")), "allows the node names lab-*, not runner-1")

	b.startServer("forgeyard-sidecar", "run", "-c", b.configureSidecar(longPodName, token))
	b.setenv("FORGEYARD_SOCKET=" + filepath.Join(b.dir, "sidecar.sock"))
	leases := b.runShell("forgeyard sidecar status --wait 4m >/dev/null; forgeyard run --scope acme/environment:prod -- forgeyard concurrency leases")
	t.Log(leases)
	require.Contains(t, leases, longPodName[:50]+"-")
	audit := b.runShell("forgeyard concurrency audit")
	t.Log(audit)
	require.Regexp(t, `issuer "https://127\.[0-9.:]+", subject "`+deployerAccount+`"`, audit)

	b.rule["audience"] = ""
	b.reloadRules("the new join rules are invalid")
	b.requireRefusal("runner-1", token, "allows the node names")
	b.rule["audience"] = "other"
	b.reloadRules("new join rules are in force")
	b.requireRefusal(longPodName, token, `its audience is "forgeyard"`)
	require.NotContains(t, audit+b.authorityLog(), token[strings.LastIndex(token, "."):])
}

// Ten minutes are the least for both a token and a certificate.
func TestALeaseOutlastsTheFirstTokenAndCertificateOfItsPod(t *testing.T) {
	if os.Getenv("LONG") == "" {
		t.Skip("takes eleven minutes: set LONG=1")
	}
	t.Parallel()
	requirePrograms(t, false, "kubectl", "kube-apiserver", "etcd")
	b := newJoinBench(t)
	b.rule["certificate_life"] = "10m"
	b.reloadRules("new join rules are in force")
	config := b.configureSidecar(longPodName, b.createToken("deployer --audience forgeyard --duration 10m"+ofPod))
	b.startServer("forgeyard-sidecar", "run", "-c", config)
	b.setenv("FORGEYARD_SOCKET=" + filepath.Join(b.dir, "sidecar.sock"))
	b.runShell("forgeyard sidecar status --wait 4m; forgeyard acquire --scope acme/environment:prod --for 1h")
	witness := b.createToken("deployer --audience forgeyard --duration 11m" + ofPod) // it expires a minute after the first certificate
	tokenFile := strings.TrimSuffix(config, ".yaml") + ".token"
	require.NoError(t, os.WriteFile(tokenFile, []byte(b.createToken("deployer --audience forgeyard"+ofPod)), 0o600))

	require.True(t, poll.Until(15*time.Minute, 15*time.Second, func() bool {
		return strings.Contains(b.runRefusedSidecar("runner-1", witness), "it expired on")
	}))
	b.requireRefusal(longPodName, witness, "it expired on")
	require.Equal(t, 2, strings.Count(b.runShell("forgeyard concurrency audit"), "node-enrolled"))
	leases := b.runShell("forgeyard concurrency leases")
	t.Log(leases)
	require.Regexp(t, `acme/environment:prod .* live +yes`, leases)
}

func (b *joinBench) reloadRules(logged string) {
	b.t.Helper()
	require.NoError(b.t, b.authority.Reconfigure("join", []any{b.rule}))
	require.True(b.t, poll.Until(waitTimeout, 50*time.Millisecond, func() bool { return strings.Contains(b.authorityLog(), logged) }), logged)
}

func (b *joinBench) authorityLog() string {
	text, err := os.ReadFile(b.authority.Log)
	require.NoError(b.t, err)
	return string(text)
}
