package lease

// reasonTraits says what is true of a Reason. The zero value is for a reason of a later release.
type reasonTraits struct {
	// AcquireCodes are the codes with which the rules respond to an acquire for this reason. The counter of
	// each starts at 0.
	AcquireCodes []Code
	// HoldReason is the ownership.Reason of a request that fails for this reason. Empty means "refused".
	HoldReason string

	// IsOfSession: the session was refused, and not the request. The sidecar retries once it has a session.
	IsOfSession bool
	// IsUnrecorded: the request is refused before the rules see it, so the authority keeps no record of it.
	IsUnrecorded bool
	// IsWithdrawn: the job no longer wanted the scope, or its node was lost.
	IsWithdrawn bool
	// IsConflict: the state is not the one that an operator's command has named. HTTP calls that 409.
	IsConflict bool
	// IsLimit: a quota or a rate limit is reached, and a later retry can succeed.
	IsLimit bool

	// IsBusy: others use the scope or go first, and nothing else is in the way. --skip-if-busy skips the run.
	IsBusy bool
	// IsContention: the request has met a holder or other requests, and counts as contention.
	IsContention bool
	// IsContentionIfWaiting is like IsContention, but only with the codes Busy and Queued.
	IsContentionIfWaiting bool

	// ReopensItself: the scope opens without an operator, so a parked request goes on waiting.
	ReopensItself bool
	// NeedsOperator: the scope is closed until an operator opens it. A sidecar cancels a request that is
	// parked for this reason, and the record of the refusal has this reason.
	NeedsOperator bool
	// FollowsLease: the scope was closed after its last lease, so its last known holder is gone.
	FollowsLease bool
	// MayAllowCheck: the scope is blocked in a way that the check of a job may end.
	MayAllowCheck bool
	// WaitsForSite: this site does not grant the scopes of the domain at the moment.
	WaitsForSite bool
	// PausesKeys: an idempotency key may be running where the authority cannot see it, so its caller retries.
	PausesKeys bool

	// DetailOmitsCause: the detail only says by whom and until when, so a message must name the reason too.
	DetailOmitsCause bool
}

// Reasons returns what is true of each reason. The caller must not change the result. It is exported because
// both the authority and the sidecar sort reasons by it.
func Reasons() map[Reason]reasonTraits { return reasons }

// The values of AcquireCodes.
var (
	onlyRejected = []Code{Rejected}
	whileClosed  = []Code{Queued, Rejected}
	whilePaused  = []Code{Queued, Busy, Rejected}
)

// reasons has a row for each constant of the type Reason (TestReasons_HasARowForEachConstant).
var reasons = map[Reason]reasonTraits{
	NoReason: {IsContentionIfWaiting: true},

	// The session or its node is refused. A restored database can have the nonce of the previous process.
	SessionUnknown: {AcquireCodes: onlyRejected, IsOfSession: true},
	SessionExpired: {AcquireCodes: onlyRejected, IsOfSession: true, IsWithdrawn: true},
	SessionEnded:   {AcquireCodes: onlyRejected, IsOfSession: true, IsWithdrawn: true},
	WrongNonce:     {AcquireCodes: onlyRejected, IsOfSession: true},
	TTLOutOfBounds: {AcquireCodes: onlyRejected},
	NodeRevoked:    {AcquireCodes: onlyRejected},
	NodeConflict:   {},
	WrongSite:      {},

	// The scope is closed.
	ScopeBlocked:      {AcquireCodes: whileClosed, HoldReason: "blocked", NeedsOperator: true, FollowsLease: true, MayAllowCheck: true},
	ScopeQuarantined:  {AcquireCodes: whileClosed, HoldReason: "blocked", NeedsOperator: true, FollowsLease: true},
	ScopeFrozen:       {AcquireCodes: whileClosed, NeedsOperator: true, DetailOmitsCause: true},
	ScopeDrained:      {AcquireCodes: whileClosed, NeedsOperator: true, DetailOmitsCause: true},
	ScopeCleaning:     {AcquireCodes: whileClosed, ReopensItself: true, FollowsLease: true, IsContentionIfWaiting: true},
	ScopeReopening:    {AcquireCodes: whileClosed, ReopensItself: true, MayAllowCheck: true},
	ScopeReserved:     {AcquireCodes: whileClosed, ReopensItself: true, DetailOmitsCause: true},
	ReservationNotDue: {AcquireCodes: whileClosed, ReopensItself: true},

	// The request waits for a keep, and lets others pass.
	ScopeKept: {ReopensItself: true, IsBusy: true},

	// Grants are paused.
	HistoryCut: {AcquireCodes: whilePaused, ReopensItself: true, MayAllowCheck: true, PausesKeys: true},
	Switchover: {AcquireCodes: whilePaused},
	SiteWaits:  {AcquireCodes: whilePaused, WaitsForSite: true, PausesKeys: true},
	Handover:   {AcquireCodes: whilePaused, WaitsForSite: true, PausesKeys: true},
	Recalling:  {AcquireCodes: whilePaused, IsBusy: true},

	// The request leaves its queue, or cannot join it.
	WaitOver:        {AcquireCodes: onlyRejected, HoldReason: "wait-timeout"},
	Cancelled:       {AcquireCodes: onlyRejected, HoldReason: "cancelled", IsWithdrawn: true},
	ReplacedByNewer: {AcquireCodes: onlyRejected, HoldReason: "superseded"},
	QueueFull:       {AcquireCodes: onlyRejected, HoldReason: "queue-full", IsContention: true},
	GroupBusy:       {AcquireCodes: onlyRejected, HoldReason: "group-busy", IsContention: true, IsBusy: true},
	NotSupersedable: {AcquireCodes: onlyRejected, HoldReason: "not-supersedable", IsContention: true},
	Deadlock:        {AcquireCodes: onlyRejected, HoldReason: "deadlock", IsContention: true},
	SelfDeadlock:    {AcquireCodes: onlyRejected, HoldReason: "self-deadlock", IsContention: true},

	// The request cannot be granted as it is.
	Outdated:            {AcquireCodes: onlyRejected, HoldReason: "outdated"},
	NeverFits:           {AcquireCodes: onlyRejected, HoldReason: "never-fits"},
	VersionConflict:     {AcquireCodes: onlyRejected, HoldReason: "version-conflict"},
	NotKept:             {AcquireCodes: onlyRejected, HoldReason: "not-kept"},
	InvalidRequest:      {AcquireCodes: onlyRejected},
	OtherSite:           {AcquireCodes: onlyRejected},
	NotBlocked:          {AcquireCodes: onlyRejected},
	NotAllowed:          {AcquireCodes: onlyRejected},
	ReservationConflict: {AcquireCodes: onlyRejected, IsConflict: true},
	ReservationEnded:    {AcquireCodes: onlyRejected},
	EpochExhausted:      {AcquireCodes: onlyRejected},
	KeyConflict:         {AcquireCodes: onlyRejected, IsUnrecorded: true, IsConflict: true},
	CommandTooOld:       {IsUnrecorded: true},
	ForeignTenant:       {IsUnrecorded: true},
	UpgradeNeeded:       {IsUnrecorded: true},
	QuotaExceeded:       {AcquireCodes: []Code{Busy}, IsLimit: true},
	RateLimited:         {IsLimit: true},

	// Another command than acquire is refused.
	WrongEpoch:         {IsConflict: true},
	WrongOrdinal:       {IsConflict: true},
	NoLease:            {},
	NoSuccessor:        {},
	NotReconciler:      {},
	Unresolved:         {},
	NotWaiting:         {},
	SecondPersonNeeded: {},
	OutcomeConflict:    {},

	// A decision has found nothing to do.
	Unchanged: {},

	// Packages that import this one declare these reasons.
	"busy":                {IsBusy: true}, // refusal.Busy
	"keys-unseen":         {},             // idempotency.KeysUnseen
	"defect":              {},             // decide.Defect
	"denied":              {},             // operator.Denied
	"key-missing":         {},             // of package operatorapi
	"certificate-expired": {},             // uplink.CertificateExpired
}
