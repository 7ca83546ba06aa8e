package authority

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/identity"
)

// unknownRaises is how far the generation of a lost store can have been ahead of the clock and of an
// outdated restore marker. Each start of an authority raises it by one.
const unknownRaises = 1000

// RecoverWithRevocations is Recover for an empty store if no restore marker has the decisions of the lost
// one. It first revokes the named nodes, in all tenants. Each scope whose policy is not free then stays
// closed until an operator opens it. After an error it can be called again.
func RecoverWithRevocations(ctx context.Context, cfg Config, reason string, revoked []string, log *zap.Logger) (Recovery, error) {
	for _, name := range revoked {
		if !identity.ValidName(name) {
			return Recovery{}, fmt.Errorf("revoked node %q: %s. An empty store knows no node that a pattern could match", name, identity.NameRule)
		}
	}
	s, isEmpty, err := openStoreToRecover(ctx, cfg)
	if err != nil {
		return Recovery{}, err
	}
	defer s.Close()
	if !isEmpty {
		return Recovery{}, errors.New("the store is not empty, so nothing was changed. If `recover` has run before, start the replicas, " +
			"and revoke further nodes with `forgeyard nodes revoke`. If a replica has started before it, stop that, and replace the store with an empty one")
	}
	for _, name := range revoked {
		if err := revokeInEmptyStore(ctx, s, name, reason); err != nil {
			return Recovery{}, fmt.Errorf("revoke node %s: %w", name, err)
		}
	}
	marker, _ := readSavedMarker(cfg.Store.restoreMarkerPath()) // without one, the clock decides
	known, err := epoch.Raise(0, marker.Generation, clock.System().Now())
	if err != nil {
		return Recovery{}, err
	}
	st, err := newRecoveryEngine(s, cfg, log).RecoverManually(ctx, reason, known+unknownRaises)
	if err != nil {
		return Recovery{}, err
	}
	return finishRecovery(ctx, s, st, reason)
}

// revokeInEmptyStore accepts a revocation that an interrupted recovery has written.
func revokeInEmptyStore(ctx context.Context, s store.Store, name, reason string) error {
	named, err := s.Named(ctx, name)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(named, func(n store.Node) bool { return n.State == store.NodeRevoked }) {
		return nil
	}
	why := "repeated after the loss of the store: " + strings.TrimSpace(reason)
	return s.ChangeNode(ctx, store.NodeChange{Name: name, To: store.NodeRevoked, By: hostUser(), Reason: why})
}
