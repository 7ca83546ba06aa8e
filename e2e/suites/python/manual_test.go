package python_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/device"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/shared/archtest"
)

// readExamples returns the code blocks of the guide to the client in this language.
func readExamples(t *testing.T, language string) []string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/guides/" + language + ".md")
	require.NoError(t, err)
	return archtest.CodeBlocks(string(page), language)
}

func TestTheExamplesOfThePythonGuideRun(t *testing.T) {
	t.Parallel()
	s := startStack(t, "clean")
	examples := readExamples(t, "python")
	require.Len(t, examples, 5, "the tests of several devices and of the loops run the last two")
	const behindProxy = "import os\nos.environ.update(http_proxy='http://127.0.0.1:1', no_proxy='intranet')\n"
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "deploy.py"), []byte(behindProxy+examples[0]), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "test_apps.py"), []byte(examples[1]), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "test_firmware.py"), []byte(examples[2]), 0o600))

	tokens := make(chan string, 1)
	plans := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tokens <- r.Header.Get("Fencing-Token")
		w.WriteHeader(http.StatusNoContent)
	}))
	t.Cleanup(plans.Close)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var lab device.Lab
	t.Cleanup(lab.Serve(listener, "board-1").Close)
	node := s.startSidecar(cluster.SidecarConfig{
		Node:      "node-a",
		Providers: []cluster.Provider{{Name: "plans", URL: plans.URL}, {Name: "console", URL: "tcp://" + listener.Addr().String()}},
		Cleaning:  []cluster.Cleaning{{Match: "acme/device:*", Command: []string{filepath.Join(s.Bin, "demo"), "-board", listener.Addr().String(), "device", "reset:"}, Timeout: waitTimeout}},
	})

	deploy := s.startPython(node.Socket, "deploy.py")
	out := deploy.wait()
	require.NoError(t, deploy.Err(), out)
	require.Equal(t, "deployed with token "+<-tokens+"\n", out)

	pytest := s.startPython(node.Socket, "-m", "pytest", "-q", "-n", "2", "test_apps.py")
	require.Contains(t, pytest.wait(), "3 passed in ")
	pytest = s.startPython(node.Socket, "-m", "pytest", "-q", "-n", "2", "--dist", "loadfile", "test_firmware.py")
	require.Contains(t, pytest.wait(), "3 passed in ")
	promise.Kept(t, device.Judge(lab.Log()))
}
