package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
)

func main() {
	execIfHelper(os.Args)
	via.ExecIfHelper(os.Args)
	err := runCLI(context.Background(), os.Args[1:], cli.Process{Environ: os.Environ(), In: os.Stdin, Out: os.Stdout, Err: os.Stderr})
	if err == nil {
		return
	}
	if text := show.FormatError(err); text != "" {
		fmt.Fprintln(os.Stderr, "forgeyard:", show.ShortenEpochs(text))
	}
	if exit, ok := errors.AsType[*cli.ExitError](err); ok && exit.Die != nil {
		exit.Die()
	}
	os.Exit(cli.CodeOf(err))
}
