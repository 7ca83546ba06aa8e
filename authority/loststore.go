package authority

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine"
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
		return Recovery{}, refuseUsedStore(ctx, s, cfg.Store.restoreMarkerPath())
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
	if err := saveRestrictions(ctx, s, cfg.Store, marker.Authority, log); err != nil {
		return Recovery{}, fmt.Errorf("save the revocations beside the restore marker file: %w", err)
	}
	st, err := newRecoveryEngine(s, cfg, log).RecoverManually(ctx, reason, known+unknownRaises)
	if err != nil {
		return Recovery{}, err
	}
	r, err := finishRecovery(ctx, s, st, reason)
	return r, errors.Join(err, trustMarker(cfg.Store.restoreMarkerPath()))
}

// refuseUsedStore returns the error for a store that is not empty. Unless the call only repeats a recovery,
// a replica may have started on the empty store, and written a marker that lacks the revocations.
func refuseUsedStore(ctx context.Context, s store.Store, markerPath string) error {
	if losses, ok := s.(store.DataLosses); ok {
		loss, err := losses.ReadDataLoss(ctx)
		if err == nil && loss.IsManual() {
			return errors.New("the store is not empty, because `recover --revoked` has run before. Nothing was changed. " +
				"Start the replicas, and revoke further nodes with `forgeyard nodes revoke`")
		}
	}
	refusal := errors.New("the store is not empty, so no node was revoked. If a replica has started on the empty store, revoked nodes can get leases. " +
		"Stop it, replace the store with an empty one, and repeat this command with --revoked")
	return errors.Join(refusal, distrustMarker(markerPath))
}

// saveRestrictions writes what a recovery from a second loss needs. authorityID is that of the restore marker, or "".
func saveRestrictions(ctx context.Context, s store.Store, cfg StoreConfig, authorityID string, log *zap.Logger) error {
	path := cfg.restoreMarkerPath()
	if path == "" {
		return nil
	}
	ownID, err := s.AuthorityID(ctx)
	if err != nil {
		return err
	}
	refused, err := s.Refused(ctx)
	if err != nil {
		return err
	}
	if err := engine.SaveManualRecovery(cfg.restrictionMarker(cmp.Or(authorityID, ownID)), refused, log); err != nil {
		return err
	}
	return giveToFolderOwner(path + restrictionsSuffix)
}

// giveToFolderOwner lets the service read a private file that root has written.
func giveToFolderOwner(path string) error {
	folder, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return err
	}
	owner, ok := folder.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 {
		return nil
	}
	return os.Lchown(path, int(owner.Uid), int(owner.Gid))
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
