package supervise

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
)

// Signals are those to hand on to a command: what a person or a runner sends,
// unless it was ignored when this process started. Then it is for the command
// to ignore too, as nohup and shells want it.
func Signals() []os.Signal {
	all := []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}
	return slices.DeleteFunc(all, signal.Ignored)
}
