package faults_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
)

// nothingSent are the exit codes of curl that say so, as `forgeyard effect --help` has
// them.
const nothingSent = "2-7,35,58-60"

// callDeclared runs curl as a declared effect: the sidecar sees nothing of it but
// what `forgeyard effect` says.
func callDeclared(ctx context.Context, c *cell) string {
	cmd := exec.CommandContext(ctx, c.forgeyard, "effect", "--socket", c.sidecar.Socket, "--provider", c.id(), "--operation", "plan", "--key", "deploy-42",
		"--failed", nothingSent, "--", "curl", "--silent", "--fail", "--data-binary", requestText(), "http://"+c.provider.address+"/plans")
	cmd.Env = append(os.Environ(), "FORGEYARD_HOLD_KEY="+c.hold.GetHoldKey())
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err.Error()
	}
	defer context.AfterFunc(ctx, func() { stderr.Close() })() // curl outlives a caller that is killed
	log, _ := io.ReadAll(stderr)
	_ = cmd.Wait() // the exit code counts
	if ctx.Err() != nil {
		return "(gone)"
	}
	said := fmt.Sprint("exit ", cmd.ProcessState.ExitCode())
	for _, why := range []string{"effect-unknown", "no such hold", "was not started", "was lost"} {
		if strings.Contains(string(log), why) {
			return said + " " + why
		}
	}
	return said
}
