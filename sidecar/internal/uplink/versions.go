package uplink

import (
	"errors"
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// understood refuses a frame with a part that the connected authority would ignore, and on which its
// decision depends. What keeps leases alive is always sent: an older authority can do without what
// is new there.
func (c *conn) understood(f *pb.UpFrame) error {
	switch f.GetBody().(type) {
	case *pb.UpFrame_Register, *pb.UpFrame_Heartbeat, *pb.UpFrame_FetchSet:
		return nil
	}
	if len(c.needed) == 0 {
		return nil
	}
	return tooOld(ability.Send(ability.Authority, c.abilities, c.needed, f))
}

// tooOld turns an *ability.OutdatedError into an error that is final.
func tooOld(err error) error {
	var outdated *ability.OutdatedError
	if errors.As(err, &outdated) {
		return &node.MalformedError{Detail: err.Error(), Reason: ownership.UpgradeNeeded}
	}
	return err
}

// errOtherAnswer is an answer of another kind than was asked for. It decides nothing.
var errOtherAnswer = fmt.Errorf("%w: authority: unexpected kind of answer", keeper.ErrUnreachable)

// otherAnswer is the error for an answer of another kind than was asked for. A kind that is not known
// here comes from a newer authority.
func otherAnswer(f *pb.DownFrame) error {
	if f.GetBody() == nil && len(f.ProtoReflect().GetUnknown()) > 0 {
		return tooOld(&ability.OutdatedError{Side: ability.Sidecar, Unknown: "the answer of the authority"})
	}
	return errOtherAnswer
}

// undecided is why an answer does not decide a command.
func undecided(f *pb.DownFrame) error {
	if f.GetFault() == nil {
		return errOtherAnswer
	}
	return faultError(f.GetFault())
}

// faultError turns an undecided answer into an error.
func faultError(f *pb.Fault) error {
	if f.GetMalformed() {
		return &node.MalformedError{Detail: f.GetMessage(), Reason: ownership.Reason(f.GetReason())}
	}
	if lease.Reason(f.GetReason()) == lease.SiteWaits {
		return fmt.Errorf("%w: %w", keeper.ErrUnreachable, &node.SiteWaitsError{Why: f.GetMessage()})
	}
	err := fmt.Errorf("%w: authority: %s", keeper.ErrUnreachable, f.GetMessage())
	if f.GetRetryAfter() != nil {
		return &overloadError{cause: err, retryAfter: f.GetRetryAfter().AsDuration()}
	}
	return err
}
