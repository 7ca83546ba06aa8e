package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// TestACommandGetsItsOwnFlags, with or without "--" before it, also those that forgeyard has too.
func TestACommandGetsItsOwnFlags(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	self, err := os.Executable()
	require.NoError(t, err)
	p := startProgram(t, []string{self, "run", "--socket", s.Socket, "--scope", prod, "sh", "-c", `
		"$0" run --scope acme/environment:prod echo run --config prod.yaml --wait 5m -v --help &&
		"$0" effect --provider git --operation push echo effect --key gpg-key -- -o yaml &&
		"$0" once --operation acme/release.publish --subject shop --key k echo once --key gpg-key --help &&
		"$0" run --scope acme/environment:prod -- echo dashes --scope x`, self})
	code, line := p.end()
	require.Zero(t, code, line)
	require.Equal(t, []string{
		"run --config prod.yaml --wait 5m -v --help",
		"effect --key gpg-key -- -o yaml",
		"once --key gpg-key --help",
		"dashes --scope x",
	}, p.printed())
}

func TestRun_WarnsOfConfineAfterTheCommand(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	for command, isWarned := range map[string]bool{"echo --confine": true, "echo forgeyard run --confine": false} {
		p := startRun(t, s.Socket, nil, strings.Fields(command)...)
		code, line := p.end()
		require.Zero(t, code, line)
		require.Equal(t, isWarned, strings.Contains(p.stderr(), "the job is not confined"), command)
	}
}
