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
	"github.com/forgeyard/concurrency/shared/testkit/archtest"
)

// readFirstExample returns the program that the guide prints.
func readFirstExample(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/guides/python.md")
	require.NoError(t, err)
	blocks := archtest.CodeBlocks(string(page), "python")
	require.Len(t, blocks, 1, "put further programs into docs/examples/python")
	return blocks[0]
}

// readExample returns a program that the guide links to.
func readExample(t *testing.T, name string) string {
	t.Helper()
	program, err := os.ReadFile("../../../docs/examples/python/" + name)
	require.NoError(t, err)
	return string(program)
}

func TestTheExamplesOfThePythonGuideRun(t *testing.T) {
	t.Parallel()
	s := startStack(t, "clean")
	const behindProxy = "import os\nos.environ.update(http_proxy='http://127.0.0.1:1', no_proxy='intranet')\n"
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "deploy.py"), []byte(behindProxy+readFirstExample(t)), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "test_apps.py"), []byte(readExample(t, "test_apps.py")), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "test_firmware.py"), []byte(readExample(t, "test_firmware.py")), 0o600))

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
