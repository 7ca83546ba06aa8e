package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
)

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
		code, err := runProcess(args)
		require.ErrorIs(t, err, runsupervisor.ErrUsage, args)
		require.NotZero(t, code, args)
	}
}
