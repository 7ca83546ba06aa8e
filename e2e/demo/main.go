package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/forgeyard/concurrency/e2e/device"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// run is the program without the process around it.
func run(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	fs := flag.NewFlagSet("demo", flag.ContinueOnError)
	bin := fs.String("bin", "bin", "directory of the three programs")
	dir := fs.String("dir", ".run", "directory of the stack, for up and down")
	console := fs.String("board", os.Getenv("FORGEYARD_ADDR_CONSOLE"), "address of a board, for device")
	if err := fs.Parse(args); err != nil {
		return err
	}
	switch verb := fs.Arg(0); verb {
	case "":
		return tellStoryTwice(ctx, *bin, out)
	case "up":
		return startDetachedStack(ctx, *bin, *dir, out)
	case "down":
		return stopDetachedStack(*dir, out)
	case "providers":
		return serveProviders(ctx, *dir)
	case "device":
		return device.Talk(ctx, *console, os.Getenv("FORGEYARD_EPOCH"), fs.Args()[1:], in, out)
	default:
		return fmt.Errorf("%q: must be up, down or nothing", verb)
	}
}
