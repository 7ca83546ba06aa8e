//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// A loan is what a user acquires with one remote command, as in `ssh HOST forgeyard acquire`. The variables of
// that command stay on the other machine, so a repeat is recognised by the command itself. Jobs must not come
// to share a lease that way, so isLoan is narrow.

// borrower finds the earlier loan of a request.
type borrower struct{ invocation }

// namesBorrower reports whether the request is only for devices, and has no other identity than the holder
// and the lineage of its flags.
func (b borrower) namesBorrower() bool {
	isNoDevice := func(s scope.Scope) bool { return s.Kind() != scope.Device }
	if slices.ContainsFunc(b.request.scopes, isNoDevice) {
		return false
	}
	return b.flags.holder != "" && b.flags.lineage != "" && !wrap.HasJobIdentity(b.app.Process)
}

// isLoan is false in a script or an interactive shell. That may want a second device, or start several jobs
// with the same flags.
func (f *acquireFlags) isLoan(v invocation) bool {
	return borrower{v}.namesBorrower() && f.pid == 0 && isOnlyCommandOfSession()
}

// isOnlyCommandOfSession reports whether this process is all that its session was started for. sshd starts
// a session with `SHELL -c COMMAND`. bash then replaces itself with the command, and dash stays as its parent.
func isOnlyCommandOfSession() bool {
	leader, _ := unix.Getsid(0) // it cannot fail for the calling process
	if leader != os.Getppid() {
		return leader == os.Getpid()
	}
	cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", leader)) // without it, the parent counts as a script
	args := strings.Split(strings.TrimSuffix(string(cmdline), "\x00"), "\x00")
	return len(args) == 3 && args[1] == "-c" && isSimpleCommandOf(os.Args[0], args[2])
}

// quotedText matches what a shell does not read as an operator.
var quotedText = regexp.MustCompile(`'[^']*'|"[^"]*"|\\.`)

// isSimpleCommandOf reports whether a line of a shell starts the program, and nothing else.
func isSimpleCommandOf(program, line string) bool {
	return strings.HasPrefix(line, program+" ") && !strings.ContainsAny(quotedText.ReplaceAllString(line, ""), ";&|(`\n")
}

// loanSuffix ends the id of a loan's job. It is the same for each repeat of one user's command.
func (b borrower) loanSuffix() string {
	origin, _ := b.flags.from.resolveOrigin(b.app.Process) // newRun has checked it
	who := []string{fmt.Sprint(os.Getuid()), b.request.holder.String(), b.request.lineage, origin.Link, origin.By}
	return ownership.NewLoanSuffix(fmt.Sprintf("%q %q %q", who, b.request.scopeNames(), b.request.selectors))
}

// continueLoan returns the run that extends the earlier loan of the same command, or r if there is none. That
// run names the devices of the loan, and has the variables that the first command has printed.
// It fails if that loan still waits or has lost a device, and with client.ErrUnreachable.
func (f *acquireFlags) continueLoan(ctx context.Context, r *scopeRun) (*scopeRun, error) {
	loan, err := borrower{r.invocation}.findSettledLoan(ctx)
	if len(loan.holds) == 0 {
		return r, err
	}
	repeat := *f
	repeat.selectors = nil
	var acquired []string
	for _, h := range loan.holds {
		acquired = append(acquired, h.GetScope()+"="+h.GetLease())
		if len(f.selectors) > 0 {
			repeat.scopes = append(repeat.scopes, scopeArg{scope: h.GetScope()})
		}
	}
	variables := []string{
		client.JobVariable + "=" + string(loan.job),
		wrap.LineageVariable + "=" + r.request.lineage,
		ownership.AcquiredVariable + "=" + strings.Join(acquired, " "),
	}
	r.app.Environ = append(variables, r.app.Environ...)
	if loan.socket != r.app.Socket {
		r.app.UseSidecar(loan.socket)
	}
	next, err := repeat.checkAndBuildRun(r.app)
	if err != nil {
		return r, err
	}
	r.app.Say("%s has %s already, so this command extends that loan", r.request.holder, next.request)
	return next, nil
}

// foundLoan is a loan that has not ended. Without holds, none was found.
type foundLoan struct {
	socket string // of its sidecar
	job    ownership.Job
	holds  []*pb.HoldEvent // in the order of its request
}

// An earlier command gets about five seconds to leave the queue. The attempts are counted, so that a pause of
// the machine uses up only one.
const (
	pendingLoanAttempts = 50
	pendingLoanInterval = 100 * time.Millisecond
)

// pendingLoanError says that an earlier command has requested the loan, and has neither got it nor given up.
type pendingLoanError struct{ holder lease.Holder }

func (e *pendingLoanError) Error() string {
	return fmt.Sprintf("the same command of %s still waits for its loan. End that process, or repeat this command after the grant", e.holder)
}

// findSettledLoan is findLoan, but waits a little for a pending loan: the user may just have ended that command.
func (b borrower) findSettledLoan(ctx context.Context) (foundLoan, error) {
	for attempt := 1; ; attempt++ {
		loan, err := b.findLoan(ctx)
		_, isPending := errors.AsType[*pendingLoanError](err)
		if !isPending || attempt == pendingLoanAttempts {
			return loan, err
		}
		if attempt == 1 {
			b.app.Say("the same command of %s has asked before; waiting a moment for it to end", b.request.holder)
		}
		if clock.Wait(ctx, clock.System(), pendingLoanInterval) != nil {
			return loan, err
		}
	}
}

// findLoan also asks the sidecars of other sites, because the first command may have followed there.
func (b borrower) findLoan(ctx context.Context) (foundLoan, error) {
	loan, err := b.findLoanAt(ctx, b.app.Socket, wrap.ListHolds)
	for _, at := range b.app.SidecarRoute().Others() {
		if len(loan.holds) > 0 {
			break
		}
		loan, _ = b.findLoanAt(ctx, at.At, wrap.ListHoldsOnce) // a site that is down must not stop a new loan
	}
	return loan, err
}

// holdLister is wrap.ListHolds or wrap.ListHoldsOnce.
type holdLister func(context.Context, *client.Client, *pb.StatusRequest) ([]*pb.HoldEvent, error)

func (b borrower) findLoanAt(ctx context.Context, socket string, listHolds holdLister) (foundLoan, error) {
	c, err := client.Dial(socket)
	if err != nil {
		return foundLoan{}, err
	}
	defer c.Close()
	suffix := b.loanSuffix()
	holds, err := listHolds(ctx, c, &pb.StatusRequest{JobSuffix: suffix})
	if err != nil {
		return foundLoan{}, err
	}
	holds = slices.DeleteFunc(holds, func(h *pb.HoldEvent) bool { return !strings.HasSuffix(h.GetJob(), suffix) })
	for _, h := range holds {
		if !isAcquiredAndHeld(h) {
			continue
		}
		first, err := readHold(ctx, c, h.GetHoldKey()) // only the first hold of a request lists the others
		if err != nil {
			return foundLoan{}, fmt.Errorf("%w: %w", client.ErrUnreachable, err)
		}
		if parts := append([]*pb.HoldEvent{first}, first.GetMore()...); b.isWholeLoan(parts) {
			return foundLoan{socket: socket, job: ownership.Job(h.GetJob()), holds: parts}, nil
		}
	}
	return foundLoan{}, b.checkNoPartOfLoan(holds)
}

func (b borrower) isWholeLoan(parts []*pb.HoldEvent) bool {
	hasEnded := func(h *pb.HoldEvent) bool { return !wrap.IsHeld(h) }
	return len(parts) == len(b.request.scopes)+len(b.request.selectors) && !slices.ContainsFunc(parts, hasEnded)
}

// checkNoPartOfLoan rejects the repeat of a loan that cannot be extended, because it would take further devices.
func (b borrower) checkNoPartOfLoan(holds []*pb.HoldEvent) error {
	if i := slices.IndexFunc(holds, isAcquiredAndHeld); i >= 0 {
		return fmt.Errorf("the loan of %s has lost a device, and still has %s. Release it, and borrow again: forgeyard release --lineage %s",
			b.request.holder, holds[i].GetScope(), show.QuoteForShell(b.request.lineage))
	}
	if slices.ContainsFunc(holds, isRequested) || slices.ContainsFunc(holds, b.isJustGranted) {
		return &pendingLoanError{holder: b.request.holder}
	}
	return nil
}

// isJustGranted reports whether a command of the borrower has a hold, and has not left it to the sidecar yet.
func (b borrower) isJustGranted(h *pb.HoldEvent) bool {
	isAttached := wrap.IsHeld(h) && h.GetDetachedFor() == nil
	return isAttached && wire.FromHolder(h.GetOwner()) == b.request.holder
}

func isRequested(h *pb.HoldEvent) bool {
	return h.GetState() == string(ownership.Waiting) || h.GetState() == string(ownership.Acquiring)
}

func isAcquiredAndHeld(h *pb.HoldEvent) bool { return h.GetDetachedFor() != nil && wrap.IsHeld(h) }

// sayOtherDevicesOfBorrower tells a user who may have meant to extend a loan that the request does not.
func (b borrower) sayOtherDevicesOfBorrower(ctx context.Context, c *client.Client) {
	filter := &pb.StatusRequest{Lineage: b.request.lineage}
	holds, _ := wrap.ListHoldsOnce(ctx, c, filter) // the request that follows reports a sidecar that is down
	for _, h := range holds {
		isOfBorrower := h.GetLineage() == b.request.lineage && wire.FromHolder(h.GetOwner()) == b.request.holder
		if isOfBorrower && isAcquiredAndHeld(h) {
			b.app.Say("%s has %s already, and this request is for another lease. `forgeyard acquire --help` says how to extend one", b.request.holder, h.GetScope())
		}
	}
}
