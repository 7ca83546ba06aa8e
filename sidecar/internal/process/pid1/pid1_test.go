package pid1_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/pid1"
)

// job says what the program does that a test runs in a PID namespace.
const job = "FIRSTPROCESS_JOB"

func TestMain(m *testing.M) {
	switch {
	case os.Getenv(job) == "":
		os.Exit(m.Run())
	case pid1.Is():
		code, err := pid1.RunChild(os.Args, os.Environ())
		if err != nil {
			panic(err)
		}
		os.Exit(code)
	}
	os.Exit(program(os.Getenv(job)))
}

// program is what runs under the init.
func program(what string) int {
	terms := make(chan os.Signal, 1)
	signal.Notify(terms, syscall.SIGTERM)
	switch what {
	case "killed":
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	case "orphan": // its parent ends before it; the shell prints the pid
		out, err := exec.Command("sh", "-c", "sleep 0.01 >/dev/null 2>&1 & echo $!").Output()
		if err != nil {
			return 1
		}
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for syscall.Kill(atoi(string(out)), 0) == nil { // a zombie can be signalled until it is reaped
			<-tick.C
		}
		return 0
	}
	fmt.Println("ready", os.Getpid() != 1, os.Args[1])
	<-terms
	return 7
}

func atoi(text string) int {
	n := 0
	if _, err := fmt.Sscan(strings.TrimSpace(text), &n); err != nil {
		panic(err)
	}
	return n
}

// contained starts this program as process 1 of a PID namespace.
func contained(t *testing.T, what string) *exec.Cmd {
	t.Helper()
	exectest.SkipIfShort(t)
	exectest.NeedRoot(t, "for a PID namespace")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "argument")
	cmd.Env = append(os.Environ(), job+"="+what)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	return cmd
}

func TestTheInitEndsLikeItsChild(t *testing.T) {
	t.Parallel()
	cmd := contained(t, "signalled")
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "ready true argument\n", line)
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait() // the code says it
	require.Equal(t, 7, cmd.ProcessState.ExitCode())

	cmd = contained(t, "killed")
	_ = cmd.Run() // the code says it
	require.Equal(t, 137, cmd.ProcessState.ExitCode())
}

func TestTheInitReapsOrphans(t *testing.T) {
	t.Parallel()
	require.NoError(t, contained(t, "orphan").Run())
}
