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
func (p *project) withRepository() *front {
	git := p.serve("git", startGitBackend(p.site))
	p.setenv("REPOSITORY=shop.git", "ORIGIN="+git.url+"/shop.git")
	p.sh(lines("git config --global user.name ci", "git config --global user.email ci@example.com",
		"git init -q -b main", "git commit -q --allow-empty -m first", "git push -q ../shop.git main"))
	return git
}

// withRegistry serves a registry that asks for a password. $REPO is the image, around the sidecar.
func (p *project) withRegistry() *front {
	registry := startDistribution(p.site)
	images := p.serve("images", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ci" || password != "dummy-secret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="images"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		registry.ServeHTTP(w, r)
	}))
	p.setenv("IMAGE=team/shop", "REGISTRY_USER=ci", "REGISTRY_PASSWORD=dummy-secret",
		"REPO="+strings.TrimPrefix(p.record(registry, false).url, "http://")+"/team/shop")
	return images
}

func (p *project) withBucket() *front {
	files := p.serve("files", startMinIO(p.site))
	p.setenv("BUCKET=releases", "AWS_ENDPOINT_URL="+files.url, "AWS_CA_BUNDLE="+files.caFile)
	p.sh("aws s3 mb s3://releases")
	return files
}

// build writes small files with the names and forms of those that `make packages` writes.
func (p *project) build(version string) {
	p.t.Helper()
	p.sh("rm -rf dist; mkdir dist")
	labels := map[string]string{versionLabel: version, revisionLabel: strings.TrimSpace(p.sh("git rev-parse HEAD"))}
	for arch, file := range map[string]string{"amd64": "forgeyard-image.tar", "arm64": "forgeyard-image-arm64.tar"} {
		image, err := random.Image(1024, 1)
		require.NoError(p.t, err)
		config, err := image.ConfigFile()
		require.NoError(p.t, err)
		config.OS, config.Architecture, config.Config = "linux", arch, v1.Config{Labels: labels}
		image, err = mutate.ConfigFile(image, config)
		require.NoError(p.t, err)
		require.NoError(p.t, tarball.WriteToFile(filepath.Join(p.work, "dist", file), name.MustParseReference("forgeyard:latest"), image))
	}
	p.sh("cd dist; echo " + version + " >forgeyard_amd64.deb; sha256sum forgeyard* >SHA256SUMS")
}

// changes returns the requests that have changed a server since the last call.
func (p *project) changes() (requests []string) {
	for _, f := range p.fronts {
		for _, a := range f.take() {
			if !strings.HasSuffix(a.request, "/git-upload-pack") { // a fetch
				requests = append(requests, a.request)
			}
		}
	}
	return requests
}

// released checks the tag, the files and the image of a version against the folder dist.
func (p *project) released(version string) {
	p.t.Helper()
	p.sh(fmt.Sprintf(`test "$(git -C ../shop.git rev-parse %[1]s)" = "$(git rev-parse %[1]s)"
		rm -rf ../got; aws s3 cp --quiet --recursive s3://releases/%[1]s ../got; diff -r dist/ ../got`, version))
	for _, file := range strings.Fields(p.sh("ls dist/forgeyard-image*.tar")) {
		image, err := tarball.ImageFromPath(filepath.Join(p.work, file), nil)
		require.NoError(p.t, err)
		config, err := image.ConfigFile()
		require.NoError(p.t, err)
		want, err := image.RawConfigFile()
		require.NoError(p.t, err)
		require.JSONEq(p.t, string(want), p.sh(`crane --insecure config --platform linux/`+config.Architecture+` "$REPO:`+version+`"`))
	}
}

func newRelease(t *testing.T) *project {
	p := newProject(t, "git", "jq", "crane", "docker-registry", "aws", "minio")
	p.withRepository()
	p.withRegistry()
	p.withBucket()
	p.open()
	return p
}

func TestOwnReleaseIsPublishedOnce(t *testing.T) {
	p := newRelease(t)
	git := p.fronts["git"]
	p.build("v1.0.0")
	require.Contains(t, p.launch(0, "release v1.0.0").ends(1), "HEAD does not have the tag v1.0.0")
	p.sh("git commit -q --allow-empty -m second; git tag v1.0.0; git tag v1.1.0")
	require.Contains(t, p.launch(0, "release v1.1.0").ends(1), `dist has the version "v1.0.0"`)
	require.Contains(t, p.launch(0, "release v1.0.0").ends(1), "not from HEAD")
	p.build("v1.0.0")

	// The bucket refuses a file. The release has no tag, and other files cannot take its version.
	p.fronts["files"].refuse("/SHA256SUMS")
	p.launch(0, "release v1.0.0").ends(1)
	require.Empty(t, p.sh("git -C ../shop.git tag"))
	p.sh("mv dist first")
	p.build("v1.0.0")
	p.changes()
	p.launch(1, "release v1.0.0").ends(117)
	require.Empty(t, p.changes())
	p.sh("rm -r dist; mv first dist")

	// Two runners retry at once. The second prints the result of the first.
	arrived, pass := git.delay("/git-receive-pack")
	first := p.launch(0, "release v1.0.0")
	arrived(first)
	second := p.launch(1, "release v1.0.0").waits()
	require.NotEmpty(t, p.changes())
	pass()
	first.ends(0)
	result := "team/shop:v1.0.0@" + p.sh(`crane --insecure digest "$REPO:v1.0.0"`)
	require.Contains(t, first.output(), result)
	require.Contains(t, second.ends(0), result)
	require.Empty(t, p.changes())
	p.released("v1.0.0")

	// The authority does not know this version any more, but git does.
	p.sh("git push -q ../shop.git v1.1.0")
	p.build("v1.1.0")
	require.Contains(t, p.launch(1, "release v1.1.0").ends(0), "v1.1.0 is already released")
	require.Empty(t, p.changes())
}

func TestOwnReleaseStopsWithItsLease(t *testing.T) {
	p := newRelease(t)
	git := p.fronts["git"]
	p.sh("git tag v1.0.0; git tag v1.1.0")

	// After a release was killed, a person reopens the scope and allows the retry.
	p.build("v1.0.0")
	arrived, pass := git.delay("/info/refs")
	killed := p.launch(0, "release v1.0.0")
	arrived(killed)
	require.NoError(t, killed.Kill())
	p.launch(1, "release v1.0.0").ends(118)
	pass()
	p.reopen()
	p.launch(1, "release v1.0.0").ends(118)
	p.sh(`attempt=$(forgeyard concurrency idempotency --state unknown -o json | jq -r '.records[0].attempt')
		forgeyard concurrency idempotency resolve "$attempt" --outcome not-executed --seen "the job has ended"`)
	p.launch(1, "release v1.0.0").ends(0)
	require.Equal(t, "v1.0.0\n", p.sh("git -C ../shop.git tag"))

	// A job that has lost its lease publishes nothing.
	p.build("v1.1.0")
	p.changes()
	arrived, pass = git.delay("/info/refs")
	former := p.launch(0, "release v1.1.0")
	arrived(former)
	former.lose("forgeyard/release-channel:versions")
	pass()
	former.isRefused(reason)
	require.Empty(t, p.changes())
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
	p.sh(fmt.Sprintf(`git config --global safe.directory '*'
		for repository in . ../shop.git; do git -C $repository fetch -q --no-tags --depth 1 %[1]q %[2]s:refs/heads/built; done
		git reset -q --soft built; git tag %[3]s`, source, revision, version))
	t.Log(p.launch(0, "release "+version).ends(0))
	p.released(version)
}

func TestOwnLatestNeverMovesBack(t *testing.T) {
	p := newProject(t, "git", "crane", "docker-registry")
	p.withRepository()
	images := p.withRegistry()
	p.open()
	release := func(version string) {
		p.build(version)
		p.sh(`crane --insecure push dist/forgeyard-image.tar "$REPO:` + version + `"; git push -q ../shop.git HEAD:refs/tags/` + version)
	}
	latest := func() string { return p.sh(`crane --insecure config "$REPO:latest"`) }
	require.Contains(t, p.launch(0, "latest").ends(0), "no version is released")

	// A slow job has chosen v1.9.0. The jobs of later releases wait for it, and the newest of them is enough.
	release("v1.9.0")
	arrived, pass := images.delay("/manifests/v1.9.0")
	slow := p.launch(0, "latest")
	arrived(slow)
	release("v1.10.0")
	replaced := p.launch(1, "latest").waits()
	release("v1.9.1")
	release("v2.0.0-rc.1")
	late := p.launch(0, "latest")
	require.NotContains(t, replaced.ends(0), "latest is v")
	pass()
	require.Contains(t, slow.ends(0), "latest is v1.9.0")
	require.Contains(t, late.ends(0), "latest is v1.10.0")
	require.Contains(t, latest(), `"v1.10.0"`)

	// A job has chosen v1.10.0, and loses its lease.
	arrived, pass = images.delay("/manifests/v1.10.0")
	former := p.launch(0, "latest")
	arrived(former)
	former.lose("forgeyard/release-channel:latest")
	p.changes()
	pass()
	former.isRefused(reason)
	require.Empty(t, p.changes())
}
