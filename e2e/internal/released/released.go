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
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	bin := filepath.Join(cache, "forgeyard-releases", r.Commit+"-"+runtime.GOOS+"-"+runtime.GOARCH)
	if _, err := os.Stat(bin); err == nil {
		return bin, nil
	}
	return bin, r.build(bin)
}

// build creates bin by a rename, so that no other test process sees half of it.
func (r Release) build(bin string) error {
	if err := os.MkdirAll(filepath.Dir(bin), 0o755); err != nil {
		return err
	}
	source, err := os.MkdirTemp(filepath.Dir(bin), "build-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(source)
	if err := r.CheckOut(source); err != nil {
		return err
	}
	cmd := exec.Command("sh", "-ec", `
		CGO_ENABLED=0 go build -trimpath -buildvcs=true -ldflags=-w -o bin/ ./authority/cmd/forgeyard* ./sidecar/cmd/forgeyard*
		chmod go-w bin/*`)
	cmd.Dir = source
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs of %s: %w: %s", r.Commit, err, out)
	}
	err = os.Rename(filepath.Join(source, "bin"), bin)
	if errors.Is(err, os.ErrExist) {
		return nil // another process was faster
	}
	return err
}
