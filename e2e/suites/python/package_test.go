package python_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// project is a folder with an empty virtual environment, and a copy of the client in the folder source.
type project struct {
	t   *testing.T
	dir string
}

func newProject(t *testing.T) project {
	t.Helper()
	skipWithoutTools(t)
	p := project{t: t, dir: t.TempDir()}
	require.NoError(t, os.CopyFS(filepath.Join(p.dir, "source"), os.DirFS(clientDir)))
	out, err := exec.Command(debianPython, "-m", "venv", "--system-site-packages", "--without-pip", filepath.Join(p.dir, "env")).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return p
}

func (p project) runPython(args ...string) (string, error) {
	cmd := exec.CommandContext(p.t.Context(), filepath.Join(p.dir, "env/bin/python"), args...)
	cmd.Dir = p.dir
	cmd.Env = []string{"PATH=/usr/bin"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (p project) mustRunPython(args ...string) string {
	p.t.Helper()
	out, err := p.runPython(args...)
	require.NoError(p.t, err, out)
	return out
}

func (p project) runPip(command string, args ...string) {
	p.t.Helper()
	offline := []string{"-m", "pip", "--isolated", command, "--no-index", "--no-build-isolation", "--no-cache-dir"}
	p.mustRunPython(append(offline, args...)...)
}

func (p project) findFile(pattern string) string {
	p.t.Helper()
	files, err := filepath.Glob(filepath.Join(p.dir, pattern))
	require.NoError(p.t, err)
	require.Len(p.t, files, 1, pattern)
	return files[0]
}

func (p project) buildSdist() string {
	p.t.Helper()
	p.mustRunPython("-c", "import os, setuptools.build_meta as backend; os.chdir('source'); backend.build_sdist('..')")
	return p.findFile("*.tar.gz")
}

func TestWheel_ShowsItsTypesToMypy(t *testing.T) {
	t.Parallel()
	if exec.Command(debianPython, "-c", "import mypy").Run() != nil {
		require.False(t, required, "mypy is missing: run `make deps`")
		t.Skip("needs mypy for " + debianPython + ": `make deps` installs it")
	}
	for name, prepareSource := range map[string]func(project) string{
		"from the checkout": func(project) string { return "./source" },
		"from the sdist":    project.buildSdist,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProject(t)
			p.runPip("wheel", prepareSource(p))
			p.runPip("install", p.findFile("*.whl"))

			const wrongCall = "import forgeyard\nwith forgeyard.hold('acme/custom:a') as held:\n    held.sleep('long')"
			out, err := p.runPython("-m", "mypy", "--strict", "-c", wrongCall)
			require.Error(t, err, out)
			require.Contains(t, out, `Argument 1 to "sleep" of "Hold" has incompatible type "str"`)
			require.Contains(t, out, "Found 1 error")
		})
	}
}

func TestEditableInstall_ImportsTheSingleFile(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	p.runPip("install", "--editable", "./source")
	imported := p.mustRunPython("-c", "import forgeyard; print(forgeyard.__file__, end='')")
	require.Equal(t, p.findFile("source/forgeyard.py"), imported)
}
