package shell

import (
	"errors"
	"os/exec"
	"path/filepath"
)

// Find returns the file of a command as cmd.exe finds it, which also looks in the current folder.
func Find(name string) (string, error) {
	path, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrDot) {
		return filepath.Abs(path)
	}
	if failed, ok := errors.AsType[*exec.Error](err); ok {
		return "", failed.Err // the caller names the command
	}
	return path, err
}
