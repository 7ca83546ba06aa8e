//go:build linux && !race

package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The loader of glibc drops TMPDIR for a program with capabilities. Only the race detector makes this one need it.
func TestEnter_KeepsVariablesThatALoaderWouldDrop(t *testing.T) {
	program := install(t)
	own := startUnshare(t, user, "--map-root-user")

	out, err := runScript(t, program, own, own, "echo $TMPDIR")

	require.NoError(t, err, out)
	require.Equal(t, "/var/tmp\n", out)
}
