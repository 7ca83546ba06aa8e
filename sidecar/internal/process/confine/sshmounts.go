//go:build linux

package confine

import (
	"fmt"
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
// configuration of the system. The thread gets a mount namespace only if one of these needs it.
func mountForSSH() error {
	masters := listControlSockets(readSetting(fmt.Sprintf("/proc/%d/net/unix", os.Getppid())))
	includes := slices.DeleteFunc(listIncludedFiles(systemSSHConfig, nil), needsNoCopy)
	if len(masters) == 0 && len(includes) == 0 {
		return nil
	}
	if err := enterMountNamespace(); err != nil {
		return fmt.Errorf("no mount namespace (%w), so ssh may misread %s", err, strings.Join(slices.Concat(masters, includes), ", "))
	}
	for _, path := range masters {
		err := unix.Mount(os.DevNull, path, "", unix.MS_BIND, "")
		if err != nil && !os.IsNotExist(err) { // the master may have ended
			return fmt.Errorf("hide the ssh control socket %s, through which a connection can bypass the sidecar: %w", path, err)
		}
	}
	for _, path := range includes {
		if err := mountOwnCopy(path); err != nil {
			return fmt.Errorf("copy %s, which ssh will reject as having a bad owner: %w", path, err)
		}
	}
	return nil
}

// enterMountNamespace keeps this thread's mounts from the machine. Those of the machine still arrive.
func enterMountNamespace() error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	return unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "")
}

// listControlSockets reads the table /proc/net/unix. A master binds its socket to the control path with a dot
// and 16 random characters, and then renames it (muxserver_listen in OpenSSH's mux.c).
func listControlSockets(table string) []string {
	var paths []string
	for _, match := range regexp.MustCompile(`(?m) \d+ (/.*)\.[0-9A-Za-z]{16}$`).FindAllStringSubmatch(table, -1) {
		info, err := os.Lstat(match[1])
		if err == nil && info.Mode().Type() == os.ModeSocket && !slices.Contains(paths, match[1]) {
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

// mountOwnCopy covers a file with a copy that belongs to this user.
func mountOwnCopy(path string) error {
	content, err := os.ReadFile(path)
	if os.IsPermission(err) { // ssh cannot read it outside either
		return nil
	}
	if err != nil {
		return err
	}
	const prefix = "forgeyard-ssh-config-"
	own, err := os.CreateTemp("", prefix)
	if err != nil { // the script may make its TMPDIR later
		own, err = os.CreateTemp("/tmp", prefix)
	}
	if err != nil {
		return err
	}
	defer os.Remove(own.Name()) // the mount keeps the content
	defer own.Close()
	if _, err := own.Write(content); err != nil {
		return err
	}
	return unix.Mount(own.Name(), path, "", unix.MS_BIND, "")
}
