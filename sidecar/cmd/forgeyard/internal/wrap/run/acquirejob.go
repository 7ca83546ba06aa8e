//go:build linux

package run

import (
	"io"
	"os"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// maxExportTail is how much of a file of variables is searched. The file can be a long log.
const maxExportTail = 256 << 10

// chooseJob returns the job of an acquire that has no variables of an earlier one. If it appends to a file
// that has them, it continues that job: the following steps read both, and keep only the last id.
func (f *exportFlags) chooseJob(a *cli.App) ownership.Job {
	path := "/proc/self/fd/1"
	if f.effectiveFormat(a) == githubFormat {
		path = a.Env(githubFile, "")
	}
	earlier := findExportedJob(readFileTail(path))
	if wrap.CurrentJob(a.Process).Includes(earlier) {
		return earlier
	}
	return wrap.NewJob(a.Process)
}

// findExportedJob returns the last id among the lines of writeVariables, or "".
func findExportedJob(text string) ownership.Job {
	for _, line := range slices.Backward(strings.Split(text, "\n")) {
		id, isJob := strings.CutPrefix(strings.TrimPrefix(line, "export "), client.JobVariable+"=")
		if isJob {
			return ownership.Job(strings.Trim(id, "'"))
		}
	}
	return ""
}

// readFileTail returns "" for anything but a regular file that can be read. It opens no pipe or terminal.
func readFileTail(path string) string {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	tail, _ := io.ReadAll(io.NewSectionReader(file, max(info.Size()-maxExportTail, 0), maxExportTail)) // without an id, the job is a new one
	return string(tail)
}
