//go:build linux

package confine

import (
	"context"
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// A confined job that has sent nothing blocks no scope, also if its run is killed. So the sidecar has to store each way
// around it before the job can use that.

// storeBypass returns nil when the job may use such a way. It waits for a sidecar that restarts.
func (s sidecarClient) storeBypass(ctx context.Context) error {
	if s.cfg.Mode != control.Confined || len(s.cfg.Holds) == 0 {
		return nil
	}
	for {
		response, err := jobnet.ReportBypass(ctx, s.cfg.Socket, s.cfg.Holds[0].Key)
		if errors.Is(err, jobnet.ErrOlderSidecar) { // Peer 0.9: it reads that from the release, and ends each stored proof
			return nil
		}
		if err == nil && response.Error != "" {
			return describeUnstoredBypass(errors.New(response.Error))
		}
		if err == nil {
			return nil
		}
		if clock.Wait(ctx, s.cfg.Clock, sidecarPause) != nil {
			return describeUnstoredBypass(err)
		}
	}
}

func describeUnstoredBypass(cause error) error {
	return fmt.Errorf("the sidecar has not stored that the job can bypass it: %w. See `forgeyard sidecar status`", cause)
}

// storeBypassBeforeStart may return a RefusedError.
func (s sidecarClient) storeBypassBeforeStart(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	if err := s.storeBypass(ctx); err != nil {
		return NewRefusedError(err)
	}
	return nil
}

// openGap is storeBypass for the running job. After its first success it returns at once.
func (n *Network) openGap(ctx context.Context) error {
	n.hasGap.Store(true)
	if n.isGapStored.Load() {
		return nil
	}
	if err := n.sidecar.storeBypass(ctx); err != nil {
		return err
	}
	n.isGapStored.Store(true)
	return nil
}

// storeGapOfSetup follows the set-up, and precedes the start of the command.
func (n *Network) storeGapOfSetup() error {
	if !n.hasGap.Load() {
		return nil
	}
	return n.sidecar.storeBypassBeforeStart(n.ctx)
}

// storeLateGap is for a cover that fails while the job runs. Nothing can hold the job back then.
func (n *Network) storeLateGap() {
	n.hasGap.Store(true)
	n.running.Go(func() {
		if err := n.openGap(n.ctx); err != nil && n.ctx.Err() == nil {
			n.cfg.sayGap(err.Error())
		}
	})
}
