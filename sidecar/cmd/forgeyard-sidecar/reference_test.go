package main

import (
	"testing"

	"github.com/forgeyard/concurrency/deploy/referencetest"
)

func TestGeneratedReference(t *testing.T) {
	t.Parallel()
	referencetest.CheckProgram(t, "../../..", newRootCommand(nil), *update)
}
