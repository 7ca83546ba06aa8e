//go:build linux

package confine

import (
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// The user namespace of an ordinary user has only the ids of that user and its first group, because Linux maps
// no others without a privileged helper (user_namespaces(7)). So further groups show as nogroup, and programs
// that need other ids fail. The run says so at its start if the user has further groups. Otherwise it says so
// when the job starts such a program, so that jobs which lose nothing get no line.

// losesIdentity reports whether a job of this process gets such a namespace.
func losesIdentity() bool { return os.Geteuid() != 0 }

// listFurtherGroups returns their names.
func listFurtherGroups() []string {
	ids, _ := os.Getgroups() // it fails only for a wrong size
	var names []string
	for _, id := range ids {
		name := strconv.Itoa(id)
		if group, err := user.LookupGroupId(name); err == nil {
			name = group.Name
		}
		if id != os.Getegid() && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// describeLostIdentity returns the line for the job's log.
func describeLostIdentity(groups []string) string {
	lost := "sudo and rootless podman fail under --confine, which gives an ordinary user a user namespace"
	if len(groups) > 0 {
		lost = "--confine hides the groups " + strings.Join(groups, ", ") + ": their files show and are copied as nogroup. sudo and rootless podman fail too"
	}
	return fmt.Sprintf("%s. To avoid that, start the run as root, and become this user inside it: "+
		`sudo -E env PATH="$PATH" forgeyard run --confine ... -- setpriv --reuid %d --regid %d --init-groups COMMAND`, lost, os.Geteuid(), os.Getegid())
}

// listPrivilegedFiles returns the programs that need other ids, and the file that podman and buildah read first.
func listPrivilegedFiles() []string {
	var paths []string
	for _, program := range []string{"sudo", "doas", "su", "newuidmap"} {
		if path, err := exec.LookPath("/usr/bin/" + program); err == nil {
			paths = append(paths, path)
		}
	}
	if unix.Access("/etc/subuid", unix.R_OK) == nil {
		paths = append(paths, "/etc/subuid")
	}
	return paths
}

// offerProgramWatch runs in the namespace.
func (m mounter) offerProgramWatch(run runConn) {
	paths := listPrivilegedFiles()
	if len(paths) == 0 {
		return
	}
	// The next request fails too.
	if events, err := m.watchOpens(paths); err == nil {
		_ = run.pass(programsRequest, events)
	} else {
		_ = run.Request(string(programsRequest), nil)
	}
}

// watchOpens returns a descriptor of inotify(7) that is readable once the job has opened one of the files. It
// watches copies that only the job has. The originals would fail in the same way.
func (m mounter) watchOpens(paths []string) (*os.File, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, err
	}
	events := os.NewFile(uintptr(fd), "inotify")
	for _, path := range paths {
		mayRun := unix.Access(path, unix.X_OK) == nil
		err = m.mountOwnCopy(path)
		if err == nil && mayRun {
			err = unix.Access(path, unix.X_OK) // /tmp may have the option noexec
		}
		if err == nil {
			_, err = unix.InotifyAddWatch(fd, path, unix.IN_OPEN)
		}
		if err != nil {
			events.Close()
			return nil, err
		}
	}
	return events, nil
}

// awaitOpen reports whether the job has opened a file before the deadline of events. The first event tells,
// because any other one says that the copies are gone with the job.
func awaitOpen(events *os.File) bool {
	first := make([]byte, unix.SizeofInotifyEvent)
	if _, err := events.Read(first); err != nil {
		_ = jobnet.WithFD(events, func(fd int) error { // one may have come just before the deadline
			_, err := unix.Read(fd, first)
			return err
		})
	}
	var event unix.InotifyEvent
	_, _ = binary.Decode(first, binary.NativeEndian, &event) // it has that size
	return event.Mask&unix.IN_OPEN != 0
}
