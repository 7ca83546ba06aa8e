//go:build linux

package run

import (
	"errors"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/refusal"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
)

// skipFlags holds --skip-if-busy and --busy-exit-code.
type skipFlags struct {
	ifBusy bool
	code   *int // nil: not given
}

func (f *skipFlags) addFlags(set *pflag.FlagSet) {
	set.BoolVar(&f.ifBusy, "skip-if-busy", false, "exit at once and print nothing if the scope is busy; for cron")
	set.Func("busy-exit-code", "exit `code` of a run that --skip-if-busy skips, 0 to 255 (default 113)", func(text string) error {
		code, err := strconv.ParseUint(text, 10, 8)
		if err != nil {
			return errors.New("must be a whole number from 0 to 255")
		}
		f.code = new(int(code))
		return nil
	})
}

// check refuses flags that contradict each other. waits says whether the run has a --wait.
func (f *skipFlags) check(waits bool) error {
	switch {
	case f.ifBusy && waits:
		return errors.New("--skip-if-busy: cannot be combined with --wait, because it exits at once")
	case !f.ifBusy && f.code != nil:
		return errors.New("--busy-exit-code: needs --skip-if-busy")
	}
	return nil
}

// finishSkipped ends a run whose scope is busy. Only the status file says why.
func (r *scopeRun) finishSkipped(why error) error {
	code := cli.ExitWaitTimeout
	if given := r.flags.skip.code; given != nil {
		code = *given
	}
	if busy, ok := errors.AsType[*client.BusyError](why); ok {
		r.status.Holder, r.status.Request = busy.Holder.Holder.String(), busy.Request
	}
	if r.finishWithStatus(code, "skipped", why.Error()) == nil {
		return nil
	}
	return &cli.ExitError{Code: code}
}

// isPlainBusyError reports whether a request that does not wait was refused only because others use the
// scope. The type of the error does not tell: any refusal may name a holder, and a site that grants
// nothing has the same reason as a queue.
func isPlainBusyError(err error) bool {
	cause := causeOf(err)
	return cause == refusal.Busy || cause == lease.GroupBusy || cause == lease.Recalling
}
