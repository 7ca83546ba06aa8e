package defaultpath

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// maxStartError bounds the file of StartErrorPath, in bytes.
const maxStartError = 4096

// StartErrorPath returns the file in which a sidecar leaves the error of a failed start. It is beside the socket,
// because a job knows only that path, and usually cannot read the log.
func StartErrorPath(socket string) string { return socket + ".error" }

// describeStartError returns a sentence to append, or "" if the sidecar has left no error.
func describeStartError(socket string) string {
	info, err := os.Lstat(StartErrorPath(socket))
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxStartError {
		return ""
	}
	text, err := os.ReadFile(StartErrorPath(socket))
	if err != nil || len(text) == 0 {
		return ""
	}
	return ". Its last start failed: " + safetext.Visible(string(text))
}

// isInstalledAt reports whether a sidecar other than that of dev belongs at socket. Its jobs must not be sent to
// `forgeyard dev`, which would grant the scopes of their team a second time.
func isInstalledAt(socket string) bool {
	if Of(nil).isDevDir(authorityDirOf(socket)) {
		return false
	}
	certificate := filepath.Join(filepath.Dir(socket), "node.pem")
	traces := []string{socket, StartErrorPath(socket), certificate}
	return socket == StatusSocket || slices.ContainsFunc(traces, isPresent)
}

func isPresent(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
