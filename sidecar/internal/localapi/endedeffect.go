package localapi

import (
	"context"
	"errors"
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/declared"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// endedRejecter is optional for Config.Declared.
type endedRejecter interface {
	RejectEnded(a declared.Declaration, mayUse func(uid uint32) bool) *gate.Refusal
}

var _ endedRejecter = (*declared.Effects)(nil)

// rejectEndedEffect records an effect whose hold has ended, and adds that end to notFound. It returns any
// other error as it is. The status stays that of an unknown key.
func (v *service) rejectEndedEffect(ctx context.Context, key ownership.Key, r *pb.BeginEffectRequest, notFound error) error {
	effects, canReject := v.s.cfg.Declared.(endedRejecter)
	if !canReject || !errors.Is(notFound, node.ErrNoHold) {
		return notFound
	}
	peer, err := peerFromContext(ctx)
	if err != nil {
		return err
	}
	ended := effects.RejectEnded(declared.Declaration{Hold: key, Provider: r.GetProvider(), Operation: r.GetOperation()}, peer.canUseHoldOf)
	if ended == nil {
		return notFound
	}
	return fmt.Errorf("%w: %s", notFound, ended.Detail)
}
