package previous

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
)

var releaseLine = regexp.MustCompile(`(?m)^\d\S* (\w+)$`)

// CheckOut creates dir as a checkout of the release. root is the root of this repository.
func CheckOut(root, dir string) error {
	commit, err := readCommit(root)
	if err != nil {
		return err
	}
	repository, err := filepath.Abs(root)
	if err != nil {
		return err
	}
	const script = `
		git init --quiet "$1"
		cd "$1"
		git fetch --quiet --no-tags --depth 1 "$2" "$3"
		git checkout --quiet "$3"`
	if out, err := exec.Command("sh", "-ec", script, "sh", dir, repository, commit).CombinedOutput(); err != nil {
		return fmt.Errorf("check out %s: %w: %s\nA shallow clone needs:\ngit fetch --unshallow", commit, err, out)
	}
	return nil
}

// Programs returns the folder with the programs of the release. It builds them only if this user's cache lacks
// them. The suite of the versions has the same cache.
func Programs(root string) (string, error) {
	commit, err := readCommit(root)
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	bin := filepath.Join(cache, "forgeyard-releases", commit+"-"+runtime.GOOS+"-"+runtime.GOARCH)
	if _, err := os.Stat(bin); err == nil {
		return bin, nil
	}
	return bin, build(root, bin)
}

// build creates bin by a rename, so that no other test process sees half of it.
func build(root, bin string) error {
	if err := os.MkdirAll(filepath.Dir(bin), 0o755); err != nil {
		return err
	}
	source, err := os.MkdirTemp(filepath.Dir(bin), "build-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(source)
	if err := CheckOut(root, source); err != nil {
		return err
	}
	cmd := exec.Command("sh", "-ec", `
		CGO_ENABLED=0 go build -trimpath -buildvcs=true -ldflags=-w -o bin/ ./authority/cmd/forgeyard* ./sidecar/cmd/forgeyard*
		chmod go-w bin/*`)
	cmd.Dir = source
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the previous release: %w: %s", err, out)
	}
	err = os.Rename(filepath.Join(source, "bin"), bin)
	if errors.Is(err, os.ErrExist) {
		return nil // another process was faster
	}
	return err
}

func readCommit(root string) (string, error) {
	list, err := os.ReadFile(filepath.Join(root, "shared/buildinfo/releases.txt"))
	if err != nil {
		return "", err
	}
	releases := releaseLine.FindAllSubmatch(list, -1)
	return string(releases[len(releases)-1][1]), nil
}
