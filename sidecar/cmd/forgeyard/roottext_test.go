package main

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// noText are bytes that no message carries.
const noText = "web:\xff"

// TestNoFlagTakesWhatIsNoText: not one of any command.
func TestNoFlagTakesWhatIsNoText(t *testing.T) {
	t.Parallel()
	checked := 0
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		refuses := func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				return
			}
			args := append(strings.Fields(c.CommandPath())[1:], "--"+f.Name+"="+noText)
			err := runCLI(t.Context(), args, cli.Process{})
			require.ErrorContains(t, err, `--`+f.Name+`" flag: must be text in UTF-8`)
			require.Equal(t, cli.ExitUsage, cli.CodeOf(err))
			checked++
		}
		c.NonInheritedFlags().VisitAll(refuses)
		c.InheritedFlags().VisitAll(refuses)
		for _, sub := range c.Commands() {
			if !sub.Hidden {
				walk(sub)
			}
		}
	}
	walk(newRootCommand(&cli.App{}))
	require.Greater(t, checked, 100)
}

func TestNoArgumentAndNoVariableIsWhatIsNoText(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		args    []string
		environ string
		says    string
	}{
		"argument": {[]string{"concurrency", "explain", noText}, "", `argument 1 "web:\xff": `},
		"lineage":  {[]string{"run", "--scope", prod, "--", "true"}, "FORGEYARD_LINEAGE=" + noText, `FORGEYARD_LINEAGE "web:\xff/`},
		"hold key": {[]string{"effect", "--provider", "git", "--operation", "push", "--", "true"}, "FORGEYARD_HOLD_KEY=" + noText, `FORGEYARD_HOLD_KEY: `},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := runCLI(t.Context(), c.args, cli.Process{Environ: []string{c.environ}})
			require.ErrorContains(t, err, c.says)
			require.ErrorContains(t, err, cli.ErrNotText.Error())
			require.Equal(t, cli.ExitUsage, cli.CodeOf(err))
		})
	}
}

// TestACommandMayHaveAnyBytes: its name too, and where it is one effect with a key.
func TestACommandMayHaveAnyBytes(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	self, err := os.Executable()
	require.NoError(t, err)
	odd := t.TempDir() + "/\xff"
	require.NoError(t, os.Symlink("/bin/echo", odd))
	p := startRun(t, s.Socket, nil, "sh", "-c", `
		"$0" run --scope acme/environment:prod -- "$1" "$2" &&
		"$0" effect --provider git --operation push --key k -- "$1" "$2" &&
		"$0" once --operation acme/release.publish --subject shop --key k -- "$1" "$2"`, self, odd, noText)
	code, _ := p.end()
	require.Zero(t, code, p.stderr())
	require.Equal(t, []string{noText, noText, noText}, p.printed())
	require.Equal(t, effect.Succeeded, newest(t, s).State)
	code, _ = startRun(t, s.Socket, nil, odd, noText).end()
	require.Zero(t, code)
}
