package packages_test

import (
	"archive/tar"
	"encoding/json"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// distDir is where `make packages` has written to.
func distDir(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("FORGEYARD_DIST")
	if dir == "" {
		t.Skip("`make packages packages-test` runs it")
	}
	return dir
}

// rerunInNamespaces runs the test again in a process with mounts and a network of its own, and
// reports whether this is that process. What it mounts and where it listens is gone
// with it.
func rerunInNamespaces(t *testing.T) bool {
	t.Helper()
	const mark = "FORGEYARD_ALONE"
	if os.Getenv(mark) != "" {
		runProgram(t, "ip", "link", "set", "lo", "up")
		return true
	}
	exectest.NeedRoot(t, "to install packages")
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$/"+subtests, "-test.v", "-test.parallel=4", "-test.timeout=20m")
	cmd.Env = append(os.Environ(), mark+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	require.NoError(t, err)
	return false
}

// readSection returns the text under a heading of a page.
func readSection(t *testing.T, page, heading string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	_, section, found := strings.Cut(string(text), "\n## "+heading+"\n")
	require.True(t, found, heading)
	section, _, _ = strings.Cut(section, "\n## ")
	return section
}

func runProgram(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	require.NoError(t, err, "%s %s:\n%s", name, strings.Join(args, " "), out)
	return string(out)
}

// withKernel mounts what each process expects of the kernel.
func withKernel(t *testing.T, root string) {
	t.Helper()
	for _, dir := range []string{"proc", "dev"} {
		require.NoError(t, os.MkdirAll(filepath.Join(root, dir), 0o755))
		require.NoError(t, syscall.Mount("/"+dir, filepath.Join(root, dir), "", syscall.MS_BIND|syscall.MS_REC, ""))
	}
}

// copyOfThisMachine shows the files of this machine, and keeps every change of them
// in memory. So packages are installed as on a machine of its kind, and it stays as
// it is.
func copyOfThisMachine(t *testing.T) string {
	t.Helper()
	dir := shortdir.New(t)
	require.NoError(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, ""))
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	upper := filepath.Join(dir, "upper")
	work := filepath.Join(dir, "work")
	root := filepath.Join(dir, "root")
	for _, d := range []string{upper, work, root} {
		require.NoError(t, os.Mkdir(d, 0o755))
	}
	require.NoError(t, syscall.Mount("overlay", root, "overlay", 0, "lowerdir=/,upperdir="+upper+",workdir="+work))
	withKernel(t, root)
	for _, own := range []string{"etc/forgeyard", "var/lib/forgeyard-authority", "var/lib/forgeyard-sidecar"} {
		require.NoError(t, os.RemoveAll(filepath.Join(root, own))) // of this machine's own installation
	}
	require.NoError(t, os.MkdirAll(filepath.Join(root, "tmp"), 0o1777))
	return root
}

// start is how a container of the image begins.
type start struct {
	User string
	Cmd  []string
}

// unpackImage does what a container runtime does with the file.
func unpackImage(t *testing.T, file string) (root string, how start) {
	t.Helper()
	image, err := tarball.ImageFromPath(file, nil)
	require.NoError(t, err)
	config, err := image.RawConfigFile()
	require.NoError(t, err)
	parsed := struct{ Config start }{}
	require.NoError(t, json.Unmarshal(config, &parsed))
	dir := shortdir.New(t)
	require.NoError(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"))
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	layers := mutate.Extract(image)
	defer layers.Close()
	unpackTar(t, tar.NewReader(layers), dir)
	withKernel(t, dir)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "etc/hosts"), []byte("127.0.0.1 localhost\n"), 0o644)) // the runtime's, too
	return dir, parsed.Config
}

func unpackTar(t *testing.T, files *tar.Reader, into string) {
	t.Helper()
	for {
		h, err := files.Next()
		if err == io.EOF {
			return
		}
		require.NoError(t, err)
		path := filepath.Join(into, h.Name)
		if h.Typeflag == tar.TypeDir {
			require.NoError(t, os.Mkdir(path, 0o700))
		} else {
			text, err := io.ReadAll(files)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(path, text, 0o600))
		}
		require.NoError(t, os.Chown(path, h.Uid, h.Gid))
		require.NoError(t, os.Chmod(path, h.FileInfo().Mode())) // after the owner, whose change takes bits away
	}
}
