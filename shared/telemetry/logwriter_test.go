package telemetry

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const logging = "TELEMETRY_TEST_LOGS"

func TestMain(m *testing.M) {
	if os.Getenv(logging) == "" {
		os.Exit(m.Run())
	}
	log, err := NewLogger("info", "json")
	if err != nil {
		panic(err)
	}
	for n := range 3 * maxQueuedLines {
		log.Info("effect", zap.Int("n", n), zap.String("text", strings.Repeat("x", 100)))
	}
	os.Stdout.WriteString("done\n")
	if _, err := bufio.NewReader(os.Stdin).ReadString('\n'); err != nil { // somebody reads the log again
		panic(err)
	}
	for log.Info("after"); ; log.Info("after") {
		<-time.After(time.Millisecond)
	}
}

// The log collector is paused: its pipe is full after 64 KiB.
func TestNobodyWaitsForAStalledLog(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), logging+"=1")
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	log, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	defer func() {
		require.NoError(t, cmd.Process.Kill())
		_ = cmd.Wait()
	}()
	said := make(chan string, 1)
	go func() {
		text, _ := bufio.NewReader(out).ReadString('\n')
		said <- text
	}()
	select {
	case text := <-said:
		require.Equal(t, "done\n", text)
	case <-time.After(time.Minute):
		require.FailNow(t, "the program waits for its log")
	}
	_, err = in.Write([]byte("\n"))
	require.NoError(t, err)
	missing := false
	for all := bufio.NewScanner(log); all.Scan(); {
		missing = missing || strings.Contains(all.Text(), "lines of the log are missing here")
		if missing && strings.Contains(all.Text(), `"after"`) {
			return
		}
	}
	require.FailNow(t, "the log does not go on")
}
