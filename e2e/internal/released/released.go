package released

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
)

// Release is a line of the list of releases that has a commit.
type Release struct {
	Version string // such as 0.3.0
	Commit  string
	root    string // of the repository
}

var releaseLine = regexp.MustCompile(`(?m)^(\d\S*) (\w+)$`)

// List returns the releases of the repository at root, the oldest first.
func List(root string) ([]Release, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	list, err := os.ReadFile(filepath.Join(root, "shared/host/buildinfo/releases.txt"))
	if err != nil {
		return nil, err
	}
	var all []Release
	for _, line := range releaseLine.FindAllStringSubmatch(string(list), -1) {
		all = append(all, Release{Version: line[1], Commit: line[2], root: root})
	}
	return all, nil
}

// Previous returns the release from which users upgrade to this tree.
func Previous(root string) (Release, error) {
	all, err := List(root)
	if err != nil {
		return Release{}, err
	}
	return all[len(all)-1], nil
}

// CheckOut creates dir as a git checkout of the release, so that its programs report their commit as those of users do.
func (r Release) CheckOut(dir string) error {
	if err := FindCommit(context.Background(), r.root, r.Commit); err != nil {
		return err
	}
	const script = `
		git init --quiet "$1"
		cd "$1"
		git fetch --quiet --no-tags --depth 1 "$2" "$3"
		git checkout --quiet FETCH_HEAD`
	if out, err := exec.Command("sh", "-ec", script, "sh", dir, r.root, r.Commit).CombinedOutput(); err != nil {
		return fmt.Errorf("check out %s: %w: %s", r.Commit, err, out)
	}
	return nil
}

// Programs returns the folder with the programs of the release. It builds them only if this user's cache lacks
// them.
func (r Release) Programs() (string, error) {
	return r.findOrBuild("", `
		CGO_ENABLED=0 go build -trimpath -buildvcs=true -ldflags=-w -o bin/ ./authority/cmd/forgeyard* ./sidecar/cmd/forgeyard*
		chmod go-w bin/*
		mv bin out`)
}

// Packages is Programs for what `make packages` of the release builds for this machine. The folder also has the
// GitHub Action of the release, in github-action.
func (r Release) Packages() (string, error) {
	return r.findOrBuild("-packages", `
		make packages ONLY="$(go env GOOS)/$(go env GOARCH)"
		mv dist out
		cp -r deploy/github-action out`)
}

// findOrBuild takes a script that creates the folder out in a checkout.
func (r Release) findOrBuild(suffix, script string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	dir := filepath.Join(cache, "forgeyard-releases", r.Commit+"-"+runtime.GOOS+"-"+runtime.GOARCH+suffix)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	return dir, r.build(dir, script)
}

// build creates dir by a rename, so that no other test process sees half of it.
func (r Release) build(dir, script string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	source, err := os.MkdirTemp(filepath.Dir(dir), "build-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(source)
	if err := r.CheckOut(source); err != nil {
		return err
	}
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = source
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build release %s: %w: %s", r.Version, err, out)
	}
	err = os.Rename(filepath.Join(source, "out"), dir)
	if errors.Is(err, os.ErrExist) {
		return nil // another process was faster
	}
	return err
}
