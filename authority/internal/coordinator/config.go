package coordinator

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/quota"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/authority/internal/join"
	"github.com/forgeyard/concurrency/authority/internal/resethooks"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Policies finds the policy of a scope and the configuration path it is from, and how
// an operation of a tenant treats its idempotency keys.
type Policies interface {
	Find(s scope.Scope) policy.Found
	Operation(tenant, operation string) idempotency.Policy
	Rules() []policy.Rule
	CheckListed(pattern string, mayShow func(entry string) bool) error
	LongestDelay() time.Duration // the longest lock delay of any scope
	HasDelegated() bool          // whether a rule has set delegate since this replica has started
}

// Engine decides commands and stores what they change. *engine.Engine implements it, and
// documents the methods.
type Engine interface {
	Do(ctx context.Context, c decide.Command) (decide.Result, error)
	DoAll(ctx context.Context, commands []decide.Command) []engine.Reply
	Send(ctx context.Context, c decide.Command, done func(engine.Reply))
	Beat(ctx context.Context, b lease.Beat) (lease.Answer, error)
	SendBeat(lease.Beat, func(lease.Answer, error))
	Renew(ctx context.Context) error
	CountServedTime(ctx context.Context) error
	CheckRenewalsAllowed() error
	Set(ctx context.Context, session string, known []string) (store.Set, error)
	Confirm(ctx context.Context, c store.Confirmation) (bool, error)
	ChangeNode(ctx context.Context, c store.NodeChange) error
	NewDryRun(ctx context.Context, scopes ...scope.Scope) (*engine.DryRun, error)
	AddDeadlockCandidates(ctx context.Context, d *engine.DryRun) error
	Domains() *domaincache.Cache
	Cut(ctx context.Context, why string) error
	History() engine.History
	DataLoss() *lease.DataLoss
	RefreshDataLoss(ctx context.Context) error
	NarrowDataLoss(ctx context.Context, d lease.DataLoss, tenants []string) error
	EndManualRecovery(ctx context.Context, d lease.DataLoss) error
	CheckReadsComplete(ctx context.Context, since engine.History) error
	StoreNow() time.Time
	KeptUntil() time.Time
	RestrictionKeeper
}

// Config of a Core. A field is needed unless its comment says what nil means.
type Config struct {
	Store       store.Store
	Engine      Engine
	Connections *connections.Registry
	NotifyMoved func([]decide.Moved) // notifies the nodes of these sessions; must not block
	Policies    Policies
	Sealer      decide.Sealer
	Clock       clock.Clock
	Log         *zap.Logger
	Metrics     prometheus.Registerer // nil: no metric is exported
	Issuer      Issuer                // nil: nodes cannot enrol here
	NewID       func() string         // returns a new ULID; nil: a random one
	NodeGrants  *access.Nodes         // nil: a node may acquire in all of its tenants
	JoinRules   *join.Rules           // nil: no identity token is accepted
	Quotas      *quota.Limiter        // nil: none
	Devices     *inventory.Current    // the same as that of the engine; nil: none
	ResetHooks  *resethooks.Registry  // the one that Policies reads; nil: one that no policy reads
	// Serial makes SettleLater block. It is for an engine that is not safe for concurrent use.
	Serial bool
	// Sleep suspends a call; nil: by a timer of Clock.
	Sleep func(time.Duration)

	MaxTTL     time.Duration // of any session
	LockDelay  time.Duration
	SweepGrace time.Duration // an expired lease that nobody requests is ended after it
	Retention  store.Retention

	Replica     string // the name of this replica, for display
	Incarnation string
	StoreKind   string // for display
	Software    string
}

// Issuer makes node certificates.
type Issuer interface {
	// Check fails when the request could not be issued for this node.
	Check(csrDER []byte, node string) error
	// Issue returns the node's certificate chain. A life above 0 shortens the usual one.
	Issue(csrDER []byte, node identity.Node, now time.Time, life time.Duration) ([][]byte, error)
	// Roots are the certificates that nodes must trust; none: those that they
	// were configured with.
	Roots() [][]byte
	// KeyID names the key that issues.
	KeyID() string
	// Life is the usual life of a certificate. None is valid for longer.
	Life() time.Duration
}
