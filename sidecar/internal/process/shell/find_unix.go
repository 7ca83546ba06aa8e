//go:build unix

package shell

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// defaultPath is searched without a variable PATH, as confstr(_CS_PATH) of the GNU C library has it.
const defaultPath = "/bin:/usr/bin"

// findFile returns the file of a command as execvp(3) finds it, or says why it cannot be started. Unlike
// exec.LookPath, it accepts relative and empty entries of PATH, and works without PATH.
func findFile(name string) (string, error) {
	if strings.Contains(name, "/") {
		return name, checkExecutable(name)
	}
	list, set := os.LookupEnv("PATH")
	if !set {
		list = defaultPath
	}
	why := errors.New("no such command in $PATH")
	for dir := range strings.SplitSeq(list, ":") {
		path := name
		if dir != "" {
			path = dir + "/" + name
		}
		if info, err := os.Stat(path); err != nil || info.IsDir() {
			continue
		}
		err := checkExecutable(path)
		if err == nil {
			return path, nil
		}
		why = fmt.Errorf("%s: %w", path, err)
	}
	return "", why
}

// checkExecutable says why the kernel would not start a file.
func checkExecutable(path string) error {
	info, err := os.Stat(path)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return failed.Err
	}
	switch {
	case info.IsDir():
		return errors.New("is a directory")
	case !info.Mode().IsRegular() || errors.Is(unix.Faccessat(unix.AT_FDCWD, path, unix.X_OK, unix.AT_EACCESS), unix.EACCES):
		return errors.New("permission denied: the file is not executable")
	}
	if program := readShebangInterpreter(path); program != "" {
		if _, err := os.Stat(program); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("its first line names the interpreter %q, which does not exist", program)
		}
	}
	return nil
}

// readShebangInterpreter returns the program that a script names after "#!". The kernel reads 256 bytes, and
// takes a carriage return as a part of the name (execve(2)).
func readShebangInterpreter(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return "" // a program need not be readable
	}
	defer f.Close()
	start := make([]byte, 256)
	n, _ := f.Read(start)
	line, script := bytes.CutPrefix(start[:n], []byte("#!"))
	line = bytes.TrimLeft(line, " \t")
	if end := bytes.IndexAny(line, " \t\n\x00"); script && end >= 0 {
		return string(line[:end])
	}
	return ""
}
