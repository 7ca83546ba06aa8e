//go:build linux

package confine

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// addressVariable begins the variables in which a job gets the sockets of its holds.
const addressVariable = "FORGEYARD_ADDR_"

// socketPaths says which unix sockets of the machine lead through the run.
type socketPaths struct {
	patterns []string // of the unix:// providers, for filepath.Glob
	engines  []string // where Docker and podman may listen
	sidecar  []string // its own sockets, which stay as they are
}

func newSocketPaths(patterns []string, sidecarSocket string, env []string) socketPaths {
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
			s.engines = append(s.engines, path)
		}
	}
	rootless := cmp.Or(variables["XDG_RUNTIME_DIR"], fmt.Sprintf("/run/user/%d", os.Geteuid()))
	for _, folder := range []string{"/var/run", "/run", rootless} {
		s.engines = append(s.engines, folder+"/docker.sock", folder+"/podman/podman.sock")
	}
	return s
}

// findSockets returns those that exist, by their paths without symbolic links. Each has the paths by which
// providers name it. An engine that is no provider has none.
func (s socketPaths) findSockets() map[string][]string {
	found := map[string][]string{}
	for _, path := range s.engines {
		found[resolveSocket(path)] = nil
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

// listFolders returns each folder in which a new entry can make the socket of a provider appear.
func (s socketPaths) listFolders() []string { return listFoldersAbove(s.patterns) }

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
