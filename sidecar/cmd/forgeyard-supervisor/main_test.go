package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
)

// asProgram makes the test binary act as the program.
const asProgram = "FORGEYARD_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
	}
	os.Exit(m.Run())
}

func TestTheSupervisorStaysSmall(t *testing.T) {
	exectest.SkipIfShort(t)
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	require.NoError(t, err)
	packages := strings.Fields(string(out))
	require.Contains(t, packages, "os")
	for _, large := range []string{"net", "regexp", "github.com/spf13/cobra", "google.golang.org/protobuf/proto"} {
		require.NotContains(t, packages, large)
	}
}

func TestArgumentsOfNoRunAreRefused(t *testing.T) {
	for _, args := range [][]string{nil, {"--help"}, {runsupervisor.WatchCommand}, {runsupervisor.InnerCommand}, {runsupervisor.InnerCommand, "x", "0", "true"}} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
		cmd.Env = append(os.Environ(), asProgram+"=1")
		out, err := cmd.CombinedOutput()
		require.Error(t, err, args)
		require.Contains(t, string(out), runsupervisor.ErrUsage.Error(), args)
	}
}
