//go:build linux

package once

import (
	"cmp"
	"fmt"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
)

// storedExitCode returns the exit code of the command that failed, or 1. Records of 0.1
// have it only in their text, which an operator may have written.
func storedExitCode(r idempotency.Record) int {
	code := r.ExitCode
	if code == 0 {
		_, _ = fmt.Sscanf(r.Ref, wrap.ExitCodePrefix+"%d", &code)
	}
	return cmp.Or(code, 1)
}
