package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// EnvBin names a directory of programs that are built already.
const EnvBin = "FORGEYARD_BIN"

// Programs returns a directory with the programs: that of EnvBin, or dir after
// building them there. From then on no child of this process finds the variables of a CI system.
func Programs(dir string) (string, error) {
	exectest.LeaveCI()
	if bin := os.Getenv(EnvBin); bin != "" {
		return filepath.Abs(bin)
	}
	return dir, Build(dir)
}

// Build builds the programs into dir. The flags are those of `go build`.
func Build(dir string, flags ...string) error {
	const module = "github.com/forgeyard/concurrency"
	args := append([]string{"build", "-o", dir + "/"}, flags...)
	cmd := exec.Command("go", append(args, module+"/authority/cmd/forgeyard-authority",
		module+"/sidecar/cmd/forgeyard-sidecar", module+"/sidecar/cmd/forgeyard", module+"/sidecar/cmd/forgeyard-supervisor",
		module+"/sidecar/cmd/forgeyard-enter", module+"/e2e/demo")...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build programs: %w: %s", err, out)
	}
	return nil
}
