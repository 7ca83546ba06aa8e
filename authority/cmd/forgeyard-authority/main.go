package main

import (
	"context"
	"fmt"
	"os"
	_ "time/tzdata" // times in forms and requests may name a zone, and an image has no database of them

	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Environ(), os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "forgeyard-authority:", safetext.Lines(err.Error()))
		os.Exit(cmdline.ExitCode(err))
	}
}
