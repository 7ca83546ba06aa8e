//go:build linux

package confine

import (
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
)

// A mount of a job of root stays in its mount namespace if it is beside a cover, or if the machine's mounts are private.
// Its script cannot tell, so the run names each such mount after the job.

// jobMounts is the mount table of a job. The zero value is for a job without a mount namespace.
type jobMounts struct {
	table   *os.File // its /proc/PID/mountinfo
	atStart []string
}

func newJobMounts(table *os.File) jobMounts {
	return jobMounts{table: table, atStart: listMountPoints(readFromStart(table))}
}

func (m jobMounts) hasNamespace() bool { return m.table != nil }

// listLost returns the folders on which the job has left a mount that the machine lacks. A cover is no folder.
func (m jobMounts) listLost() []string {
	if !m.hasNamespace() {
		return nil
	}
	ofMachine := listMountPoints(readSetting("/proc/self/mountinfo"))
	return slices.DeleteFunc(listMountPoints(readFromStart(m.table)), func(path string) bool {
		info, err := os.Stat(path)
		isFolder := err == nil && info.IsDir()
		return !isFolder || slices.Contains(m.atStart, path) || slices.Contains(ofMachine, path)
	})
}

func (n *Network) reportLostMounts() {
	defer n.mounts.table.Close()
	for _, path := range n.mounts.listLost() {
		n.cfg.Say("%s: only the job has seen its mount on %q, which is gone now. To keep it, mount outside the run", n.cfg.Mode.Label(), path)
	}
}

// listMountPoints reads proc_pid_mountinfo(5), which has a space in a path as \040.
func listMountPoints(table string) (paths []string) {
	const mountPoint = 4
	for line := range strings.Lines(table) {
		fields := strings.Split(line, " ")
		if len(fields) <= mountPoint {
			continue
		}
		if path, err := strconv.Unquote(`"` + strings.ReplaceAll(fields[mountPoint], `"`, `\"`) + `"`); err == nil {
			paths = append(paths, path)
		}
	}
	return paths
}

// readFromStart returns what a file in /proc has now. The descriptor keeps its namespace alive.
func readFromStart(file *os.File) string {
	text, _ := io.ReadAll(io.NewSectionReader(file, 0, math.MaxInt64)) // after an error, the table lacks lines
	return string(text)
}
