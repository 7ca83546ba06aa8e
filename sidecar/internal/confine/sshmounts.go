//go:build linux

package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
)

// mountForSSH hides the control sockets of the ssh masters that run outside.
func (m mounter) mountForSSH() error {
	masters := listControlSockets(readSetting(fmt.Sprintf("/proc/%d/net/unix", os.Getppid())))
	for _, path := range masters {
		err := m.hideFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the master may have ended
			return fmt.Errorf("connections through the ssh control socket %s can bypass the sidecar, because the job gets no mount there: %w", path, err)
		}
	}
	return nil
}

// listControlSockets reads the table /proc/net/unix. A master binds its socket to the control path with a dot
// and 16 random characters, and then renames it (muxserver_listen in OpenSSH's mux.c).
func listControlSockets(table string) []string {
	var paths []string
	for _, match := range regexp.MustCompile(`(?m) \d+ (/.*)\.[0-9A-Za-z]{16}$`).FindAllStringSubmatch(table, -1) {
		if isSocket(match[1]) && !slices.Contains(paths, match[1]) {
			paths = append(paths, match[1])
		}
	}
	return paths
}
