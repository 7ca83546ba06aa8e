package clients_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// mistake is a command that fails through the fault of its user. Later ones build on earlier ones.
type mistake struct {
	name   string
	script string
	prints string
}

// mistakeGroup has the mistakes that are tried against one server.
type mistakeGroup struct {
	client   client
	define   string // functions and variables, at the start of each job
	setUp    string // a job that runs first, and succeeds
	mistakes []mistake
}

// A write with an unknown outcome blocks the scope until an operator comes. A typo must not cost that.
func TestEverydayMistakesLeaveTheScopeFree(t *testing.T) {
	t.Parallel()
	groups := []mistakeGroup{
		kubernetesMistakes(), registryMistakes(), s3Mistakes(), gitMistakes(), npmMistakes(), terraformMistakes(), vaultMistakes(),
	}
	for _, group := range groups {
		t.Run(group.client.server.profile, func(t *testing.T) {
			t.Parallel()
			requirePrograms(t, false, slices.Concat(group.client.needs, group.client.server.needs)...)
			tr := newTrial(t, group.client)
			code, printed := group.runJob(t, tr, group.setUp)
			require.Zero(t, code, printed)
			for _, m := range group.mistakes {
				passed := t.Run(m.name, func(t *testing.T) { group.checkMistake(t, tr, m) })
				if !passed {
					return // the scope may be blocked
				}
			}
		})
	}
}

func (g mistakeGroup) checkMistake(t *testing.T, tr *trial, m mistake) {
	code, printed := g.runJob(t, tr, m.script)
	require.NotZero(t, code, "the command reports success:\n%s", printed)
	require.Contains(t, printed, m.prints)
	next := tr.startJob(t, "true") // fails if the scope is blocked
	next.release()
}

func (g mistakeGroup) runJob(t *testing.T, tr *trial, script string) (code int, printed string) {
	t.Helper()
	holder := tr.startJob(t, joinLines(g.client.connect, g.define, script))
	code, printed = holder.runScript()
	holder.release()
	return code, printed
}

// kubernetesFunctions print manifests. The argument of deployment is one more field of its container.
const kubernetesFunctions = `
deployment() { cat <<END
apiVersion: apps/v1
kind: Deployment
metadata: {name: ${name:-web}}
spec:
  selector: {matchLabels: {app: ${app:-web}}}
  template:
    metadata: {labels: {app: ${app:-web}}}
    spec: {containers: [{name: web, image: web, $1}]}
END
}
large() { name=large deployment "args: [$(head -c "$1" /dev/zero | tr '\0' a)]"; }
install_chart() {
	mkdir -p "$1/templates"
	echo "{apiVersion: v2, name: $1, version: 1.0.0}" >"$1/Chart.yaml"
	name=$1 deployment "$2" >"$1/templates/deployment.yaml"
	helm install "$1" "./$1"
}
patch_containers() { kubectl patch deployment web -p '{"spec": {"template": {"spec": {"containers": '"$1"'}}}}'; }`

// kubernetesSetUp gives the namespace checked a webhook whose service does not exist, and waits until it is active.
const kubernetesSetUp = `
deployment | kubectl apply -f -
kubectl create namespace checked
kubectl create -n checked configmap plan
kubectl create -f - <<END
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: check}
webhooks:
  - name: check.example.com
    sideEffects: None
    admissionReviewVersions: [v1]
    clientConfig: {service: {namespace: default, name: gone}}
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: checked}}
    rules: [{operations: [CREATE, UPDATE], apiGroups: [""], apiVersions: [v1], resources: [configmaps]}]
END
while kubectl create -n checked configmap other --dry-run=server; do :; done`

func kubernetesMistakes() mistakeGroup {
	const webhookDown = "failed calling webhook"
	kubectl := kubernetesClients()[0]
	kubectl.needs = []string{"kubectl", "helm"}
	return mistakeGroup{
		client: kubectl,
		define: kubernetesFunctions,
		setUp:  kubernetesSetUp,
		mistakes: []mistake{
			{name: "a misspelt field in a chart", script: "install_chart typo 'imag: web'", prints: "field not declared in schema"},
			{name: "a wrong unit in a chart", script: "install_chart unit 'resources: {limits: {memory: 1GB}}'", prints: "quantities must match"},
			{name: "a number for a string", script: "deployment 'env: [{name: A, value: 1}]' | kubectl apply -f -", prints: "The request is invalid"},
			{
				name:   "a secret that is not base64",
				script: `printf 'apiVersion: v1\nkind: Secret\nmetadata: {name: key}\ndata: {a: plain text}' | kubectl apply --server-side -f -`,
				prints: "illegal base64 data",
			},
			{name: "an immutable field", script: "app=other deployment | kubectl apply -f -", prints: "field is immutable"},
			{name: "a missing namespace", script: "kubectl create -n nowhere configmap plan", prints: "not found"},
			{name: "a name that is taken", script: "deployment | kubectl create -f -", prints: "already exists"},
			{name: "a patch without the merge key", script: `patch_containers '[{"image": "web:2"}]'`, prints: "declared merge key"},
			{name: "a patch with a string for an object", script: `patch_containers '["web"]'`, prints: "types are not identical"},
			{name: "a patch with a wrong directive", script: `patch_containers '[{"name": "web", "$patch": "remove"}]'`, prints: "unknown patch type"},
			{name: "an object that etcd rejects", script: "large 1700000 | kubectl apply --server-side -f -", prints: "request is too large"},
			{name: "an object that cannot be sent to etcd", script: "large 2500000 | kubectl create -f -", prints: "larger than max"},
			// This command uses protobuf, and so does the response.
			{name: "a create while a webhook is down", script: "kubectl create -n checked configmap other", prints: webhookDown},
			{name: "a patch while a webhook is down", script: "kubectl label -n checked configmap plan tier=web", prints: webhookDown},
			{name: "an update while a webhook is down", script: "kubectl get -n checked configmap plan -o json | kubectl replace -f -", prints: webhookDown},
			{name: "a forbidden delete", script: "kubectl delete namespace default", prints: "Forbidden"},
			{name: "a wrong token", script: "kubectl --token wrong create configmap plan", prints: "Unauthorized"},
		},
	}
}

func registryMistakes() mistakeGroup {
	distribution := registryClients()[2].server
	c := craneClient(distribution)
	c.needs = []string{"crane", "curl"}
	return mistakeGroup{
		client: c,
		define: joinLines(
			`no_digest=sha256:$(printf %064d 0)`,
			`put_manifest() { curl -sS --fail-with-body -T - -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' "$1"; }`,
			`api="http://$FORGEYARD_ADDR_SERVICE/v2"`,
		),
		setUp: `crane push image "$repo:1"`,
		mistakes: []mistake{
			{name: "a bad name", script: `crane push image "$repo-/web:1"`, prints: "404 Not Found"},
			{name: "a wrong digest", script: `crane push image "$repo@$no_digest"`, prints: "DIGEST_INVALID"},
			{name: "missing blobs", script: `crane manifest "$repo:1" | put_manifest "$api/other/manifests/1"`, prints: "MANIFEST_BLOB_UNKNOWN"},
			{name: "a manifest that is not JSON", script: `echo text | put_manifest "$api/other/manifests/1"`, prints: "MANIFEST_INVALID"},
			{name: "a delete by tag", script: `crane delete "$repo:1"`, prints: "DIGEST_INVALID"},
			{name: "a delete of a missing image", script: `crane delete "$repo@$no_digest"`, prints: "MANIFEST_UNKNOWN"},
		},
	}
}

// s3Functions gives rclone the proxy as a flag, because Go ignores HTTPS_PROXY for servers on loopback.
const s3Functions = `
key='--bucket plans --key plan'
rclone() {
	env -u AWS_CA_BUNDLE rclone --config /dev/null --retries 1 --http-proxy "$HTTPS_PROXY" --ca-cert "$SIDECAR_CA" \
		--s3-provider Minio --s3-env-auth --s3-endpoint "$SERVICE" "$@"
}`

func s3Mistakes() mistakeGroup {
	both := s3Clients()[0]
	both.needs = append(both.needs, "rclone")
	return mistakeGroup{
		client: both,
		define: s3Functions,
		setUp:  "aws s3 mb s3://plans",
		mistakes: []mistake{
			{name: "a missing bucket", script: "aws s3 cp large s3://nothing/large", prints: "NoSuchBucket"},
			{name: "a wrong key", script: "AWS_SECRET_ACCESS_KEY=wrong aws s3api delete-object $key", prints: "SignatureDoesNotMatch"},
			{name: "a wrong checksum", script: "aws s3api put-object $key --body site/index.html --checksum-crc32 AAAAAA==", prints: "ChecksumMismatch"},
			{
				name: "the end of an aborted upload", prints: "NoSuchUpload",
				script: joinLines(
					"id=$(aws s3api create-multipart-upload $key --query UploadId --output text)",
					`aws s3api abort-multipart-upload $key --upload-id="$id"`,
					`aws s3api complete-multipart-upload $key --upload-id="$id" --multipart-upload 'Parts=[{ETag=a,PartNumber=1}]'`,
				),
			},
			{name: "a bad name of a bucket", script: "rclone mkdir :s3:Bad_Name", prints: "InvalidBucketName"},
			{name: "a bucket that is not empty", script: "rclone copy site :s3:plans; rclone rmdir :s3:plans", prints: "BucketNotEmpty"},
		},
	}
}

func gitMistakes() mistakeGroup {
	return mistakeGroup{
		client: gitClients()[0],
		define: `remote="$HOME/../shop.git"`,
		setUp: joinLines(
			`git -C "$remote" config receive.denyNonFastForwards true`,
			"git commit -q --allow-empty -m second",
			`git push "$repo" main`,
		),
		mistakes: []mistake{
			{name: "a non-fast-forward", script: `git push --force "$repo" main~:refs/heads/main`, prints: "[remote rejected]"},
			{name: "a branch below a branch", script: `git push "$repo" main:refs/heads/main/next`, prints: "cannot lock ref"},
			{name: "a missing repository", script: `git push "$FORGEYARD_URL_SERVICE/nothing.git" main`, prints: "not found"},
			{
				name: "a hook that rejects", prints: "pre-receive hook declined",
				script: `ln -s /bin/false "$remote/hooks/pre-receive"; git push "$repo" main:next`,
			},
			{name: "no right to push", script: `git -C "$remote" config http.receivepack false; git push "$repo" main:next`, prints: "403"},
		},
	}
}

func npmMistakes() mistakeGroup {
	return mistakeGroup{
		client: npmClients()[0],
		setUp:  "cd shop; npm publish",
		mistakes: []mistake{
			// Without --force, newer versions of npm notice this themselves and send nothing.
			{name: "a version that exists", script: "cd shop; npm publish --force", prints: "E409"},
			{name: "a tag for a missing version", script: "npm dist-tag add @acme/shop@9.0.0 stable", prints: "E404"},
			{name: "no login", script: `cd shop; sed -i /_authToken/d "$HOME/.npmrc"; npm publish`, prints: "ENEEDAUTH"},
		},
	}
}

func terraformMistakes() mistakeGroup {
	tofu := terraformClients()[0]
	tofu.needs = []string{"tofu", "curl"}
	return mistakeGroup{
		client: tofu,
		define: "export TF_HTTP_RETRY_MAX=0",
		setUp:  "tofu init",
		mistakes: []mistake{
			{name: "a locked state", script: lockState + "tofu apply -auto-approve", prints: "already locked"},
			{name: "a wrong lock ID", script: lockState + "tofu force-unlock -force wrong", prints: "409"},
			{name: "a write without the lock", script: lockState + "tofu apply -auto-approve -lock=false", prints: "423"},
		},
	}
}

// lockState runs in each job, because the state guard drops the lock of a former holder.
const lockState = `curl -sS --fail -X LOCK "$TF_HTTP_ADDRESS" -d '{"ID": "other"}'; `

func vaultMistakes() mistakeGroup {
	return mistakeGroup{
		client: client{
			program: program{needs: []string{"vault"}},
			server:  server{profile: "vault", start: startVault},
			connect: `export VAULT_ADDR="$FORGEYARD_URL_SERVICE" VAULT_TOKEN=dummy VAULT_MAX_RETRIES=0`,
		},
		setUp: joinLines(
			"vault kv put secret/shop a=b",
			"vault secrets enable database",
			"vault write database/roles/app db_name=nothing",
			"vault secrets enable pki",
			"vault write pki/roles/web allow_any_name=true",
			"vault auth enable approle",
			"vault auth enable userpass",
		),
		mistakes: []mistake{
			{name: "a wrong token", script: "VAULT_TOKEN=wrong vault write secret/data/shop a=b", prints: "permission denied"},
			{name: "an old version", script: "vault kv put -cas=0 secret/shop a=c", prints: "did not match the current version"},
			{name: "a missing mount", script: "vault write nowhere/shop a=b", prints: "no handler for route"},
			{name: "a long value", script: `head -c 2000000 /dev/zero | tr '\0' a | vault kv put secret/shop a=-`, prints: "exceeds allowed length"},
			{name: "a role without its connection", script: "vault read database/creds/app", prints: "failed to find entry for connection"},
			{name: "a mount without an issuer", script: "vault write pki/issue/web common_name=web", prints: "could not fetch the CA certificate"},
			{name: "a role without a constraint", script: "vault write auth/approle/role/ci bind_secret_id=false", prints: "at least one constraint"},
			{name: "a bad CIDR block", script: "vault write auth/approle/role/ci secret_id_bound_cidrs=10.0.0.1", prints: "failed to validate CIDR"},
			{name: "a missing user", script: "vault write auth/userpass/users/nobody/password password=a", prints: "username does not exist"},
		},
	}
}

// startVault runs a server that keeps its data in memory.
func startVault(s *site) http.Handler {
	address := randomLoopbackAddress()
	vault := s.startServer("vault", "server", "-dev", "-dev-root-token-id=dummy", "-dev-no-store-token", "-dev-listen-address="+address)
	s.waitUntilReady(vault, "http://"+address+"/v1/secret/config", http.Header{"X-Vault-Token": {"dummy"}})
	return passTo("http", address)
}
