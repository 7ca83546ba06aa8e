package pyclient

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const (
	// DebianPython has pytest and pip, which `make deps` installs.
	DebianPython = "/usr/bin/python3"
	// Source is the folder of the client.
	Source = "../../../sidecar/client/python"
)

// Install returns a Python below dir that has the client. It installs a copy, because pip builds in the folder.
func Install(dir string) (python string, _ error) {
	source := filepath.Join(dir, "source")
	if err := os.CopyFS(source, os.DirFS(Source)); err != nil {
		return "", err
	}
	env := filepath.Join(dir, "env")
	python = filepath.Join(env, "bin", "python")
	for _, args := range [][]string{
		{DebianPython, "-m", "venv", "--system-site-packages", "--without-pip", env},
		{python, "-m", "pip", "--isolated", "install", "--no-index", "--no-build-isolation", "--no-cache-dir", source},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("%v: %w: %s", args, err, out)
		}
	}
	return python, os.RemoveAll(source)
}
