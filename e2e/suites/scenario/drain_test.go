package scenario_test

import (
	"bufio"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestStop_ServesUntilTheLastConnectionEndsOrASecondSignalComes(t *testing.T) {
	t.Parallel()
	for _, ending := range []string{"close", "second signal"} {
		t.Run(ending, func(t *testing.T) {
			t.Parallel()
			provider, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer provider.Close()
			b := startBench(t, "sqlite")
			shell := cluster.Provider{Name: "shell", URL: "tcp://" + provider.Addr().String()}
			s := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: cluster.LongSession(), Providers: []cluster.Provider{shell}})
			job := exec.Command(b.Forgeyard(), "run", "--socket", s.Socket, "--scope", "acme/environment:prod", "--wait", "1m",
				"--", "sh", "-c", `echo $FORGEYARD_ADDR_SHELL; cat`)
			input, err := job.StdinPipe()
			require.NoError(t, err)
			output, err := job.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, job.Start())
			t.Cleanup(func() {
				_ = input.Close()
				_ = job.Process.Kill()
				_ = job.Wait()
			})
			address, err := bufio.NewReader(output).ReadString('\n')
			require.NoError(t, err)
			connect := func() (caller, served net.Conn) {
				caller, err := net.Dial("tcp", strings.TrimSpace(address))
				require.NoError(t, err)
				served, err = provider.Accept()
				require.NoError(t, err)
				t.Cleanup(func() { _, _ = caller.Close(), served.Close() })
				return caller, served
			}
			first, firstServed := connect()

			require.NoError(t, s.Signal(syscall.SIGTERM))
			(&pod{bench: b}).waitForLog(s.Process, "serves until nothing is in flight")
			require.Contains(t, b.runScriptAsJob(s, 0, "forgeyard sidecar status"), "stops as soon as nothing is in flight")
			second, secondServed := connect()

			if ending == "close" {
				for _, c := range []net.Conn{first, firstServed, second, secondServed} {
					require.NoError(t, c.Close())
				}
			} else {
				require.NoError(t, s.Signal(syscall.SIGTERM))
			}
			select {
			case <-s.Gone():
			case <-timeoutContext(t, 20*time.Second).Done():
				require.FailNow(t, "the sidecar waits for its timeout", s.Tail())
			}
			require.NoError(t, s.Err())
			log, err := os.ReadFile(s.Log)
			require.NoError(t, err)
			require.Equal(t, ending != "close", strings.Contains(string(log), "cuts what is still in flight"))
		})
	}
}
