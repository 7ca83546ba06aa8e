package main

import (
	"testing"

	"github.com/forgeyard/concurrency/internal/referencetest"
)

func TestGeneratedReference(t *testing.T) {
	t.Parallel()
	referencetest.CheckProgram(t, "../../..", newRootCommand(nil), *update)
}
