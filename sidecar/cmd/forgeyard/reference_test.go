package main

import (
	"testing"

	"github.com/forgeyard/concurrency/deploy/referencetest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

func TestGeneratedReference(t *testing.T) {
	t.Parallel()
	referencetest.CheckProgram(t, "../../..", newRootCommand(&cli.App{}), *update)
}
