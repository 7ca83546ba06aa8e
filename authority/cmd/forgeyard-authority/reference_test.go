package main

import (
	"flag"
	"testing"

	"github.com/forgeyard/concurrency/deploy/referencetest"
)

var update = flag.Bool("update", false, "write the generated files")

func TestGeneratedReference(t *testing.T) {
	t.Parallel()
	referencetest.CheckProgram(t, "../../..", newRootCommand(nil), *update)
}
