//go:build !linux

package run

import (
	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// runHere refuses, because sidecars run only on Linux.
func runHere(*cli.App, runFlags, *cobra.Command, []string) error {
	const text = "`forgeyard run` needs Linux, or the sidecar of a Linux machine: add --via with its ssh destination. See docs/guides/via.md"
	return &cli.ExitError{Code: cli.ExitUnreachable, Text: text}
}
