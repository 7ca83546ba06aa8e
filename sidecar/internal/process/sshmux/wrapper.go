package sshmux

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/process/apparmor"
)

// exitNotFound is the exit code of a shell for a command that it cannot start.
const exitNotFound = 127

func listClients() []string { return []string{"ssh", "scp", "sftp"} }

// ExecIfWrapper replaces this process by the real client if it was started through a link of MakeFolder.
// Otherwise it returns.
func ExecIfWrapper(args []string) {
	if len(args) == 0 || !slices.Contains(listClients(), filepath.Base(args[0])) {
		return
	}
	KeepTerminationIgnored()
	apparmor.LeaveProfile() // the link may lead to forgeyard, which gets the profile by its path
	err := execClient(args, filepath.SplitList(os.Getenv("PATH")))
	fmt.Fprintf(os.Stderr, "forgeyard: start %s: %v\n", filepath.Base(args[0]), err)
	os.Exit(exitNotFound)
}

func execClient(args, path []string) error {
	folder, name := filepath.Dir(args[0]), filepath.Base(args[0])
	if !isFolderOfRun(folder) {
		i := findLink(path, name)
		if i < 0 {
			return fmt.Errorf("PATH lacks the folder %s* of the run", folderKind)
		}
		folder = path[i]
	}
	rest := listFoldersAfter(path, slices.Index(path, folder))
	client, ssh := findProgram(rest, name), findProgram(rest, "ssh")
	if client == "" {
		return exec.ErrNotFound
	}
	link := filepath.Join(folder, "ssh")
	switch {
	case !Folder(folder).hasChecked(ssh) && !isOpenSSH(ssh):
	case name == "ssh": // it starts its own first argument for a jump host
		requestConfigCopies(args[1:])
		args = append([]string{link}, Folder(folder).replaceControlPath(ssh, args[1:])...)
	case filepath.Dir(client) == filepath.Dir(ssh): // it would start ssh by its full path
		args = slices.Insert(args, 1, "-S", link)
	}
	return syscall.Exec(client, args, os.Environ())
}

func isFolderOfRun(dir string) bool { return folderKind.Matches(dir) }

// findProgram returns "" if none of the folders has it.
func findProgram(folders []string, name string) string {
	for _, dir := range folders {
		if path, err := exec.LookPath(dir + "/" + name); err == nil {
			return path
		}
	}
	return ""
}

// hasChecked spares each call the reading of the whole program, unless the job has put another ssh on its PATH.
func (f Folder) hasChecked(ssh string) bool {
	checked, err := os.Readlink(filepath.Join(string(f), checkedLink))
	return err == nil && checked == ssh
}

const (
	elfMagic = "\x7fELF"
	// openSSHOption is the name of an option that only the ssh of OpenSSH has.
	openSSHOption = "controlpersist"
	partBytes     = 32 << 10
)

// isOpenSSH looks at the file instead of starting it. A script or another client may ignore the option -G,
// and would then run the remote command twice.
func isOpenSSH(path string) bool {
	program, err := os.Open(path)
	if err != nil {
		return false // what cannot be read is left alone
	}
	defer program.Close()
	start := make([]byte, len(elfMagic))
	_, err = io.ReadFull(program, start)
	return err == nil && string(start) == elfMagic && containsWord(program, openSSHOption)
}

// containsWord reads a file in parts, because a buffer for a whole program would start the garbage collector.
// The parts overlap, so that it also finds a word on the border between two of them.
func containsWord(file io.ReaderAt, word string) bool {
	part := make([]byte, partBytes)
	step := int64(partBytes - len(word))
	for offset := int64(0); ; offset += step {
		n, err := file.ReadAt(part, offset)
		if bytes.Contains(part[:n], []byte(word)) {
			return true
		}
		if err != nil {
			return false
		}
	}
}

// maxControlPathLength leaves room for the suffix of ssh in the 107 bytes of a socket's address.
const maxControlPathLength = 90

// replaceControlPath returns the arguments of ssh with a control path in the folder, if they lead to one.
func (f Folder) replaceControlPath(ssh string, args []string) []string {
	path := queryControlPath(ssh, args)
	isOfRun := strings.HasPrefix(path, string(f)+"/") && len(path) <= maxControlPathLength
	if path == "" || isOfRun {
		return args
	}
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	own := "none" // ssh then shares no connection
	if folder := f.findSocketFolder(); folder != "" {
		digest := sha256.Sum256([]byte(path))
		own = fmt.Sprintf("%s/%x", folder, digest[:8])
	}
	return slices.Insert(slices.Clone(args), findEndOfOptions(args), "-S", own) // the last -S overrides all else
}

// queryControlPath returns "" if there is none, or if ssh rejects the arguments. With -G, ssh prints its
// configuration and connects to nothing.
func queryControlPath(ssh string, args []string) string {
	var config strings.Builder
	query := exec.Command(ssh, append([]string{"-G"}, args...)...)
	query.Stdout = &config // Output would also wait for a daemon of `Match exec`, which inherits standard error
	_ = query.Run()        // the real call reports a failure
	for line := range strings.Lines(config.String()) {
		if path, ok := strings.CutPrefix(line, "controlpath "); ok {
			return strings.TrimSuffix(path, "\n")
		}
	}
	return ""
}

// optionsWithValue are those of ssh(1).
const optionsWithValue = "BDEFIJLOPQRSWbceilmopw"

// findEndOfOptions returns the index of "--" or of the remote command. Options can also follow the host.
func findEndOfOptions(args []string) int {
	hasHost := false
	for i := 0; i < len(args); i++ {
		arg := args[i]
		isOption := len(arg) > 1 && arg[0] == '-'
		switch {
		case arg == "--" || (!isOption && hasHost):
			return i
		case !isOption:
			hasHost = true
		case strings.IndexAny(arg, optionsWithValue) == len(arg)-1:
			i++ // its value is the next argument
		}
	}
	return len(args)
}
