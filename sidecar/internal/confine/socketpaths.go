//go:build linux

package confine

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// addressVariable begins the variables in which a job gets the sockets of its holds.
const addressVariable = "FORGEYARD_ADDR_"

// socketPaths says which unix sockets of the machine lead through the run.
type socketPaths struct {
	patterns []string // of the unix:// providers, for filepath.Glob
	// usual has the patterns of the sockets that get a cover without a provider. Those of databases are only for the
	// default fence.
	usual   []string
	sidecar []string // its own sockets, which stay as they are
}

func newSocketPaths(mode control.Mode, patterns []string, sidecarSocket string, env []string) socketPaths {
	s := socketPaths{patterns: patterns, sidecar: []string{sidecarSocket}}
	variables := map[string]string{}
	for _, line := range env {
		name, value, _ := strings.Cut(line, "=")
		variables[name] = value
		if strings.HasPrefix(name, addressVariable) && filepath.IsAbs(value) {
			s.sidecar = append(s.sidecar, value)
		}
	}
	for _, name := range []string{"DOCKER_HOST", "CONTAINER_HOST"} {
		if path, isUnix := strings.CutPrefix(variables[name], "unix://"); isUnix {
			s.usual = append(s.usual, jobnet.EscapePattern(path))
		}
	}
	rootless := cmp.Or(jobnet.EscapePattern(variables["XDG_RUNTIME_DIR"]), fmt.Sprintf("/run/user/%d", os.Geteuid()))
	for _, folder := range []string{"/var/run", "/run", rootless} {
		s.usual = append(s.usual, folder+"/docker.sock", folder+"/podman/podman.sock")
	}
	if mode == control.Fenced {
		s.usual = append(s.usual, listDatabasePatterns(variables)...)
	}
	return s
}

// findSockets returns those that exist, by their paths without symbolic links. Each has the paths by which
// providers name it. A usual socket that is no provider has none.
func (s socketPaths) findSockets() map[string][]string {
	found := map[string][]string{}
	for _, path := range expandPatterns(s.usual...) {
		if !isLinkOfOtherUser(path) {
			found[resolveSocket(path)] = nil
		}
	}
	for _, path := range expandPatterns(s.patterns...) {
		resolved := resolveSocket(path)
		if !slices.Contains(found[resolved], path) {
			found[resolved] = append(found[resolved], path)
		}
	}
	for _, path := range s.sidecar {
		delete(found, resolveSocket(path))
	}
	delete(found, "")
	return found
}

// isLinkOfOtherUser keeps a link in /tmp from choosing which socket the jobs of others get covered.
func isLinkOfOtherUser(path string) bool {
	var stat unix.Stat_t
	isLink := unix.Lstat(path, &stat) == nil && stat.Mode&unix.S_IFMT == unix.S_IFLNK
	return isLink && stat.Uid != 0 && int(stat.Uid) != os.Geteuid()
}

// resolveSocket returns "" if path leads to no socket.
func resolveSocket(path string) string {
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		resolved, err = filepath.Abs(resolved)
	}
	if err != nil || !isSocket(resolved) {
		return ""
	}
	return resolved
}

func expandPatterns(patterns ...string) []string {
	var paths []string
	for _, pattern := range patterns {
		matches, _ := filepath.Glob(pattern) // a bad pattern has none
		paths = append(paths, matches...)
	}
	return paths
}

// listFoldersAbove returns each folder in which a new entry can make a pattern lead to another file.
func listFoldersAbove(patterns []string) []string {
	wanted := slices.Clone(patterns)
	for _, path := range expandPatterns(patterns...) {
		if target := readLink(path); target != "" { // which may not exist yet
			wanted = append(wanted, target)
		}
	}
	var folders []string
	for _, pattern := range wanted {
		for pattern != filepath.Dir(pattern) {
			pattern = filepath.Dir(pattern)
			folders = append(folders, expandPatterns(pattern)...)
		}
	}
	slices.Sort(folders)
	return slices.Compact(folders)
}

// readLink returns "" if path is no symbolic link.
func readLink(path string) string {
	target, err := os.Readlink(path)
	if err != nil || filepath.IsAbs(target) {
		return target
	}
	return filepath.Join(filepath.Dir(path), target)
}
