package clients_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func TestALayerOfOneGigabyteNeedsNoDiskAndLittleMemory(t *testing.T) {
	t.Parallel()
	if os.Getenv("LONG") != "1" {
		t.Skip("needs LONG=1")
	}
	requirePrograms(t, false, "curl", "truncate")
	exectest.NeedRoot(t, "to read what the sidecar has written")
	const size, maxMemory = 1 << 30, 45e6
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		received, _ := io.Copy(io.Discard, r.Body) // the test compares it
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintln(w, received)
	}))
	t.Cleanup(registry.Close)
	s := newSite(t)
	s.runShell(fmt.Sprintf("truncate -s %d layer", size))
	stack := newStack(s, map[string]any{"name": "service", "url": registry.URL, "profile": "oci"})
	holder := stack.startJob(t, `curl -sS --fail -T layer "${FORGEYARD_URL_SERVICE:?}/v2/shop/blobs/uploads/1?digest=sha256:aa"`)
	code, printed := holder.runScript()
	holder.release()
	require.Zero(t, code, printed)
	require.Equal(t, fmt.Sprintf("%d\n\n", size), printed)

	memory, err := measure.MemoryOf(stack.sidecar.PID())
	require.NoError(t, err)
	written := readWrittenBytes(t, stack.sidecar.PID())
	t.Logf("the sidecar had at most %.1f MB in memory, and wrote %.1f MB", memory.Peak/1e6, float64(written)/1e6)
	require.Less(t, memory.Peak, maxMemory)
	require.Less(t, written, int64(size+size/10), "a spooled body is written twice")
}

// readWrittenBytes counts what a process has written to files and sockets, see proc_pid_io(5).
func readWrittenBytes(t *testing.T, pid int) (written int64) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	require.NoError(t, err)
	var read int64
	_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", &read, &written)
	require.NoError(t, err)
	return written
}
