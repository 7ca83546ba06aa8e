package shell

import (
	"errors"
	"os/exec"
	"path/filepath"
)

// findFile returns the file of a command as cmd.exe finds it, which also looks in the current folder.
func findFile(name string) (string, error) {
	path, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrDot) {
		return filepath.Abs(path)
	}
	if failed, ok := errors.AsType[*exec.Error](err); ok {
		return "", failed.Err // Find names the command
	}
	return path, err
}
