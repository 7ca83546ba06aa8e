package sshmux

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/privatedir"
)

const (
	folderKind = privatedir.Kind("forgeyard-ssh-")
	// maxHomeLength leaves room for our names and the suffix of ssh in the 107 bytes of a socket's address.
	maxHomeLength   = 32
	ansibleVariable = "ANSIBLE_SSH_CONTROL_PATH_DIR"
	// checkedLink leads to the ssh that MakeFolder has found to be that of OpenSSH.
	checkedLink = ".openssh"
	// usersFolder has a folder for each other user as whom a job of root runs ssh.
	usersFolder = "u"
)

// Folder is the path of the folder with the control sockets of one run. The empty one is none.
type Folder string

// ChooseFolder is for a job without links. Ansible makes the folder if it needs it.
func ChooseFolder() Folder { return Folder(folderKind.Choose()) }

// AddAnsibleVariable makes Ansible, which shares connections by default, use the folder. Ansible makes it
// by itself. A value that is there already stays, unless it is that of a run around this one.
func (f Folder) AddAnsibleVariable(env []string) []string {
	if i := findVariable(env, ansibleVariable); i >= 0 {
		if !isFolderOfRun(env[i]) {
			return env
		}
		env = slices.Delete(slices.Clone(env), i, i+1)
	}
	switch {
	case f.findFolderInHome() != "":
		return append(slices.Clip(env), ansibleVariable+"="+f.joinHome("~"))
	case f != "":
		return append(slices.Clip(env), ansibleVariable+"="+string(f))
	}
	return env
}

// findFolderInHome returns the folder for Ansible in a job of root, or "". Such a job can go on as another
// user, who cannot write to a folder of root. Ansible expands "~" to the home of each.
func (f Folder) findFolderInHome() string {
	home := os.Getenv("HOME")
	if f == "" || os.Geteuid() != 0 {
		return ""
	}
	if !filepath.IsAbs(home) || len(home) > maxHomeLength || !isWritable(home) {
		return ""
	}
	return f.joinHome(home)
}

func (f Folder) joinHome(home string) string {
	return filepath.Join(home, ".ansible", filepath.Base(string(f)))
}

// listFolders returns all that can have control sockets of the run.
func (f Folder) listFolders() []string {
	if inHome := f.findFolderInHome(); inHome != "" {
		return []string{string(f), inHome}
	}
	return []string{string(f)}
}

func (f Folder) exists() bool { return unix.Access(string(f), unix.F_OK) == nil }

// makeFolder gives it the mode, whatever the umask is.
func makeFolder(path string, mode os.FileMode) error {
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	return os.Chmod(path, mode)
}

// prepareForSockets fails on a file system without sockets, as a home can have. The other users of a job of root get a
// place for theirs, but none of them can add a program to the folder, which is on PATH.
func (f Folder) prepareForSockets() error {
	if os.Geteuid() == 0 {
		return makeFolder(filepath.Join(string(f), usersFolder), os.ModeSticky|0o733)
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	path := filepath.Join(string(f), ".socket")
	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: path}); err != nil {
		return &os.PathError{Op: "bind", Path: path, Err: err}
	}
	return os.Remove(path)
}

// findSocketFolder returns a folder that only this user can write to, or "".
func (f Folder) findSocketFolder() string {
	users := filepath.Join(string(f), usersFolder)
	if os.Geteuid() == 0 || !isWritable(users) {
		return string(f)
	}
	own := filepath.Join(users, strconv.FormatInt(int64(os.Geteuid()), 36))
	_ = makeFolder(own, 0o700) // it may exist
	var info unix.Stat_t
	if unix.Lstat(own, &info) != nil || int(info.Uid) != os.Geteuid() {
		return ""
	}
	return own
}

// Remove deletes the folder. Call it when all processes of the run have ended.
func (f Folder) Remove() {
	for _, dir := range f.listFolders() {
		_ = os.RemoveAll(dir) // what stays has no listener
	}
}

func findVariable(env []string, name string) int {
	return slices.IndexFunc(env, func(line string) bool { return strings.HasPrefix(line, name+"=") })
}

func isWritable(dir string) bool { return unix.Access(dir, unix.W_OK) == nil }
