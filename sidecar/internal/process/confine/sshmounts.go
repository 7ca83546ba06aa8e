//go:build linux

package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// systemSSHConfig is the file that OpenSSH reads after the user's.
const systemSSHConfig = "/etc/ssh/ssh_config"

// mountForSSH hides the control sockets of the ssh masters that run outside, and lets ssh accept the
// configuration of the system.
func (m mounter) mountForSSH() error {
	masters := listControlSockets(readSetting(fmt.Sprintf("/proc/%d/net/unix", os.Getppid())))
	includes := slices.DeleteFunc(listIncludedFiles(systemSSHConfig, nil), needsNoCopy)
	for _, path := range masters {
		err := m.hideFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the master may have ended
			return fmt.Errorf("hide the ssh control socket %s, through which a connection can bypass the sidecar: %w", path, err)
		}
	}
	for _, path := range includes {
		err := m.mountOwnCopy(path)
		if err != nil && unix.Access(path, unix.R_OK) == nil { // else ssh cannot read it outside either
			return fmt.Errorf("copy %s, which ssh will reject as having a bad owner: %w", path, err)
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

// listIncludedFiles adds the files that a configuration includes to found, and those that they include.
func listIncludedFiles(config string, found []string) []string {
	for line := range strings.Lines(readSetting(config)) {
		words := strings.Fields(strings.Replace(line, "=", " ", 1))
		if len(words) < 2 || !strings.EqualFold(words[0], "Include") {
			continue
		}
		for _, path := range expandIncludePatterns(words[1:]) {
			if !slices.Contains(found, path) {
				found = listIncludedFiles(path, append(found, path))
			}
		}
	}
	return found
}

func expandIncludePatterns(patterns []string) []string {
	var paths []string
	for _, pattern := range patterns {
		pattern = strings.Trim(pattern, `"`)
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(filepath.Dir(systemSSHConfig), pattern)
		}
		matches, _ := filepath.Glob(pattern) // ssh finds nothing for a bad pattern either
		paths = append(paths, matches...)
	}
	return paths
}

// needsNoCopy is false for an included file that ssh rejects only for its owner. That must be root or the
// user, and in a user namespace root's files seem to belong to nobody.
func needsNoCopy(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Mode()&0o022 != 0 {
		return true // ssh treats it as it does outside
	}
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	return owner == 0 || owner == os.Geteuid()
}
