package clients_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/stretchr/testify/require"
)

const (
	versionLabel  = "org.opencontainers.image.version"
	revisionLabel = "org.opencontainers.image.revision"
)

// withRepository serves shop.git with one commit on main, and makes the work folder its clone.
func (p *project) withRepository() *frontProxy {
	git := p.serveProvider("git", startGitBackend(p.site))
	p.setenv("REPOSITORY=shop.git", "ORIGIN="+git.url+"/shop.git")
	p.runShell(joinLines("git config --global user.name ci", "git config --global user.email ci@example.com",
		"git init -q -b main", "git commit -q --allow-empty -m first", "git push -q ../shop.git main"))
	return git
}

// withRegistry serves a registry that asks for a password. $REPO is the image, around the sidecar.
func (p *project) withRegistry() *frontProxy {
	registry := startDistribution(p.site)
	images := p.serveProvider("images", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ci" || password != "dummy-secret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="images"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		registry.ServeHTTP(w, r)
	}))
	p.setenv("IMAGE=team/shop", "REGISTRY_USER=ci", "REGISTRY_PASSWORD=dummy-secret",
		"REPO="+strings.TrimPrefix(p.startRecorder(registry, false).url, "http://")+"/team/shop")
	return images
}

func (p *project) withBucket() *frontProxy {
	files := p.serveProvider("files", startMinIO(p.site))
	p.setenv("BUCKET=releases", "AWS_ENDPOINT_URL="+files.url, "AWS_CA_BUNDLE="+files.caFile)
	p.runShell("aws s3 mb s3://releases")
	return files
}

// writePackages writes small files with the names and forms of those that `make packages` writes.
func (p *project) writePackages(version string) {
	p.t.Helper()
	p.runShell("rm -rf dist; mkdir dist")
	labels := map[string]string{versionLabel: version, revisionLabel: strings.TrimSpace(p.runShell("git rev-parse HEAD"))}
	for arch, file := range map[string]string{"amd64": "forgeyard-image.tar", "arm64": "forgeyard-image-arm64.tar"} {
		image, err := random.Image(1024, 1)
		require.NoError(p.t, err)
		config, err := image.ConfigFile()
		require.NoError(p.t, err)
		config.OS = "linux"
		config.Architecture = arch
		config.Config = v1.Config{Labels: labels}
		image, err = mutate.ConfigFile(image, config)
		require.NoError(p.t, err)
		require.NoError(p.t, tarball.WriteToFile(filepath.Join(p.work, "dist", file), name.MustParseReference("forgeyard:latest"), image))
	}
	p.runShell("cd dist; echo " + version + " >forgeyard_amd64.deb; sha256sum forgeyard* >SHA256SUMS")
}

// takeWrites returns the requests that have changed a server since the last call.
func (p *project) takeWrites() (requests []string) {
	for _, f := range p.fronts {
		for _, a := range f.takeArrivals() {
			if !strings.HasSuffix(a.request, "/git-upload-pack") { // a fetch
				requests = append(requests, a.request)
			}
		}
	}
	return requests
}

// requireReleased checks the tag, the files and the image of a version against the folder dist.
func (p *project) requireReleased(version string) {
	p.t.Helper()
	p.runShell(fmt.Sprintf(`test "$(git -C ../shop.git rev-parse %[1]s)" = "$(git rev-parse %[1]s)"
		rm -rf ../got; aws s3 cp --quiet --recursive s3://releases/%[1]s ../got; diff -r dist/ ../got`, version))
	for file := range strings.FieldsSeq(p.runShell("ls dist/forgeyard-image*.tar")) {
		image, err := tarball.ImageFromPath(filepath.Join(p.work, file), nil)
		require.NoError(p.t, err)
		config, err := image.ConfigFile()
		require.NoError(p.t, err)
		want, err := image.RawConfigFile()
		require.NoError(p.t, err)
		require.JSONEq(p.t, string(want), p.runShell(`crane --insecure config --platform linux/`+config.Architecture+` "$REPO:`+version+`"`))
	}
}

func newRelease(t *testing.T) *project {
	p := newProject(t, "git", "jq", "crane", "docker-registry", "aws", "minio")
	p.withRepository()
	p.withRegistry()
	p.withBucket()
	p.startStack()
	return p
}

func TestOwnReleaseIsPublishedOnce(t *testing.T) {
	p := newRelease(t)
	git := p.fronts["git"]
	p.writePackages("v1.0.0")
	require.Contains(t, p.startScript(0, "release v1.0.0").requireExit(1), "HEAD does not have the tag v1.0.0")
	p.runShell("git commit -q --allow-empty -m second; git tag v1.0.0; git tag v1.1.0")
	require.Contains(t, p.startScript(0, "release v1.1.0").requireExit(1), `dist has the version "v1.0.0"`)
	require.Contains(t, p.startScript(0, "release v1.0.0").requireExit(1), "not from HEAD")
	p.writePackages("v1.0.0")

	// The bucket refuses a file. The release has no tag, and other files cannot take its version.
	p.fronts["files"].rejectNext("/SHA256SUMS")
	p.startScript(0, "release v1.0.0").requireExit(1)
	require.Empty(t, p.runShell("git -C ../shop.git tag"))
	p.runShell("mv dist first")
	p.writePackages("v1.0.0")
	p.takeWrites()
	p.startScript(1, "release v1.0.0").requireExit(117)
	require.Empty(t, p.takeWrites())
	p.runShell("rm -r dist; mv first dist")

	// Two runners retry at once. The second prints the result of the first.
	arrived, pass := git.delayNext("/git-receive-pack")
	first := p.startScript(0, "release v1.0.0")
	arrived(first)
	second := p.startScript(1, "release v1.0.0").waitUntilQueued()
	require.NotEmpty(t, p.takeWrites())
	pass()
	first.requireExit(0)
	result := "team/shop:v1.0.0@" + p.runShell(`crane --insecure digest "$REPO:v1.0.0"`)
	require.Contains(t, first.output(), result)
	require.Contains(t, second.requireExit(0), result)
	require.Empty(t, p.takeWrites())
	p.requireReleased("v1.0.0")

	// The authority does not know this version any more, but git does.
	p.runShell("git push -q ../shop.git v1.1.0")
	p.writePackages("v1.1.0")
	require.Contains(t, p.startScript(1, "release v1.1.0").requireExit(0), "v1.1.0 is already released")
	require.Empty(t, p.takeWrites())
}

func TestOwnReleaseStopsWithItsLease(t *testing.T) {
	p := newRelease(t)
	git := p.fronts["git"]
	p.runShell("git tag v1.0.0; git tag v1.1.0")

	// After a release was killed, a person reopens the scope and allows the retry.
	p.writePackages("v1.0.0")
	arrived, pass := git.delayNext("/info/refs")
	killed := p.startScript(0, "release v1.0.0")
	arrived(killed)
	require.NoError(t, killed.Kill())
	p.startScript(1, "release v1.0.0").requireExit(118)
	pass()
	p.reopenScope()
	p.startScript(1, "release v1.0.0").requireExit(118)
	p.runShell(`attempt=$(forgeyard concurrency idempotency --state unknown -o json | jq -r '.records[0].attempt')
		forgeyard concurrency idempotency resolve "$attempt" --outcome not-executed --seen "the job has ended"`)
	p.startScript(1, "release v1.0.0").requireExit(0)
	require.Equal(t, "v1.0.0\n", p.runShell("git -C ../shop.git tag"))

	// A job that has lost its lease publishes nothing.
	p.writePackages("v1.1.0")
	p.takeWrites()
	arrived, pass = git.delayNext("/info/refs")
	former := p.startScript(0, "release v1.1.0", lockOnly)
	arrived(former)
	former.revokeLease("forgeyard/release-channel:versions")
	pass()
	former.isRefused(reason)
	require.Empty(t, p.takeWrites())
}

func TestOwnRelease_PublishesOnlyWhatItHasChecked(t *testing.T) {
	p := newRelease(t)
	git := p.fronts["git"]
	p.runShell("git tag v1.0.0; git tag -a -m second v1.1.0")
	tagObject := p.runShell("git rev-parse v1.1.0")

	// Another build replaces dist while one job holds the scope, and another waits for it.
	p.writePackages("v1.0.0")
	arrived, pass := git.delayNext("/info/refs")
	holding := p.startScript(0, "release v1.0.0")
	arrived(holding)
	p.writePackages("v1.1.0")
	waiting := p.startScript(1, "release v1.1.0").waitUntilQueued()
	p.writePackages("v1.1.0")
	pass()
	require.Contains(t, holding.requireExit(1), "dist has changed")
	require.Contains(t, waiting.requireExit(1), "dist has changed")
	require.Empty(t, p.runShell("git -C ../shop.git tag"))

	// The job that has waited has left its version free for the new files. Now its tag moves.
	arrived, pass = git.delayNext("/info/refs")
	retry := p.startScript(1, "release v1.1.0")
	arrived(retry)
	p.runShell("git commit -q --allow-empty -m later; git tag -f v1.1.0")
	pass()
	retry.requireExit(0)
	require.Equal(t, tagObject, p.runShell("git -C ../shop.git rev-parse v1.1.0"))
}

// TestOwnReleaseOfThePackages publishes what `make packages` has built.
func TestOwnReleaseOfThePackages(t *testing.T) {
	dist := os.Getenv("FORGEYARD_DIST")
	if dist == "" {
		t.Skip("`make packages packages-test` runs it")
	}
	image, err := tarball.ImageFromPath(filepath.Join(dist, "forgeyard-image.tar"), nil)
	require.NoError(t, err)
	config, err := image.ConfigFile()
	require.NoError(t, err)
	version := config.Config.Labels[versionLabel]
	revision := config.Config.Labels[revisionLabel]
	if revision == "" || strings.HasSuffix(version, "+dirty") {
		t.Skipf("the packages have the version %q and the revision %q: build them in a clean clone", version, revision)
	}
	source, err := filepath.Abs("../../..")
	require.NoError(t, err)
	p := newRelease(t)
	require.NoError(t, os.Symlink(dist, filepath.Join(p.work, "dist")))
	p.runShell(fmt.Sprintf(`git config --global safe.directory '*'
		for repository in . ../shop.git; do git -C $repository fetch -q --no-tags --depth 1 %[1]q %[2]s:refs/heads/built; done
		git reset -q --soft built; git tag %[3]s`, source, revision, version))
	t.Log(p.startScript(0, "release "+version).requireExit(0))
	p.requireReleased(version)
}

func TestOwnLatestNeverMovesBack(t *testing.T) {
	p := newProject(t, "git", "crane", "docker-registry")
	p.withRepository()
	images := p.withRegistry()
	p.startStack()
	release := func(version string) {
		p.writePackages(version)
		p.runShell(`crane --insecure push dist/forgeyard-image.tar "$REPO:` + version + `"; git push -q ../shop.git HEAD:refs/tags/` + version)
	}
	latest := func() string { return p.runShell(`crane --insecure config "$REPO:latest"`) }
	require.Contains(t, p.startScript(0, "latest").requireExit(0), "no version is released")

	// A slow job has chosen v1.9.0. The jobs of later releases wait for it, and the newest of them is killed.
	release("v1.9.0")
	arrived, pass := images.delayNext("/manifests/v1.9.0")
	slow := p.startScript(0, "latest")
	arrived(slow)
	release("v1.10.0")
	next := p.startScript(1, "latest").waitUntilQueued()
	release("v1.9.1")
	release("v2.0.0-rc.1")
	killed := p.startScript(0, "latest").waitUntilQueued()
	require.NoError(t, killed.Kill())
	pass()
	require.Contains(t, slow.requireExit(0), "latest is v1.9.0")
	require.Contains(t, next.requireExit(0), "latest is v1.10.0")
	require.Contains(t, latest(), `"v1.10.0"`)

	// A job has chosen v1.10.0, and loses its lease.
	arrived, pass = images.delayNext("/manifests/v1.10.0")
	former := p.startScript(0, "latest", lockOnly)
	arrived(former)
	former.revokeLease("forgeyard/release-channel:latest")
	p.takeWrites()
	pass()
	former.isRefused(reason)
	require.Empty(t, p.takeWrites())
}
