package ability

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Name is the short name of an ability. Once announced it keeps its meaning.
type Name string

// What changed the meaning of requests since the first release. A request that needs an ability is refused when the
// other side lacks it; Needed says which.
// Caller 0.4: its programs, and those before it, refuse to send a request to a side that does not announce the
// ability.
const (
	// NodeTenants: decisions about nodes name the tenants. An authority without it has one node of a
	// name for all tenants, and would decide about that of another one.
	NodeTenants Name = "node-tenants"
	// TokenNodes: a join token is bound to node names. An authority without it would create one for any name.
	TokenNodes Name = "token-nodes"
	// SilentNodes: a scope is reopened without the reports of named nodes. An authority without it
	// waits for no report, and would also ignore those that were not named.
	SilentNodes Name = "silent-nodes"
	// Work: the outcome of work is unknown when its holder dies. A sidecar without it has no such
	// call, and its client is told so.
	Work Name = "work"
	// Pages: a list continues after a token. An authority without it would return its first page again.
	Pages Name = "pages"
	// ListFilters: lists are filtered by tenant, state, holder and text. An authority without it would
	// return rows that do not match.
	ListFilters Name = "list-filters"
	// AuditFilters: the audit log is filtered by time, actor, action and node. An authority without it
	// would return lines that do not match.
	AuditFilters Name = "audit-filters"
	// Keeps: a pipeline keeps a scope between its jobs. A side without it would free the scope after the
	// first job, and start the next one even if others held the scope in between.
	Keeps Name = "keeps"
	// HandoverTimeout: a handover cancels itself after a time. An authority without it would keep the
	// domain closed until its last holder has finished.
	HandoverTimeout Name = "handover-timeout"
	// LeaseResults: a node repeats the ordinal and the failed reset of a release that came late or was
	// lost. An authority without it has no such command, and goes on without them.
	LeaseResults Name = "lease-results"
	// Reclaim: a node keeps its leases through a failover that could not be recovered. An authority without it
	// has no such command, and the leases end.
	Reclaim Name = "reclaim"
	// DetachPID: a detached hold also ends with a process. A sidecar without it would keep it for its whole time.
	DetachPID Name = "detach-pid"
	// Devices: a job asks for any device with some labels, and can take its device offline. A side without it
	// would grant no device.
	Devices Name = "devices"
	// Delegation: a node grants a scope by itself. An authority without it delegates nothing, and has no commands for uses.
	Delegation Name = "delegation"
	// Checks: a request to reconcile names its job, and an outcome can be resolved as unknown. A side without it
	// would grant the scope although the job could not run.
	Checks Name = "checks"
	// RequestOptions: a request has the message with all later options. A side without it would decide without
	// them. A side with this ability refuses an option that it does not know, so an option needs no ability.
	RequestOptions Name = "request-options"
	// JobFence: a connection belongs to every lease of its job. A sidecar without it would grant a lease inside a
	// confined job that fences none of its connections.
	JobFence Name = "job-fence"
	// RemoteWork: the work of a hold runs on another machine. A sidecar without it would free the scope when the
	// caller dies, while that work goes on.
	RemoteWork Name = "remote-work"
)

// The requests of these work without the ability too, as they did in the first release.
const (
	// AllWaiting: a set lists every waiting request of the session. Without it, one that no
	// process knows any more stays in the queue until its time ends. It takes no scope: what it is
	// granted goes back.
	AllWaiting Name = "all-waiting"
	// NextSession: an attempt for an idempotency key continues in the next session of its process.
	// Without it the retry is told that the request runs already, and executes nothing.
	NextSession Name = "next-session"
	// ExitCodes: an outcome has the exit code as a number. Without it the text of the outcome has
	// it, and is read instead.
	ExitCodes Name = "exit-codes"
	// Left: a node reports what it left after a data loss. Without it the node counts as
	// one that has not reported, so its scopes stay closed until an operator decides.
	Left Name = "left"
	// Claims: the caller takes a grant with a call. Without it the sidecar takes it at once: a
	// paused caller then keeps others waiting, and no scope has two owners.
	Claims Name = "claims"
	// News: the authority sends grants on the stream of the session. Without it the sidecar gets a
	// hint, and fetches its set.
	News Name = "news"
	// Grace: a paused command outlasts the hard deadline of its hold. Without it in the run, the sidecar
	// and the authority, the command is ended at that deadline.
	Grace Name = "grace"
	// RecentWrites: a release or an account also lists the last settled writes of the job. Without it the
	// sidecar leaves them out, because the authority would name them as the unknown writes of a block.
	RecentWrites Name = "recent-writes"
	// Interruptions: a sidecar reports that a job did not end by itself, and why a connection was cut. Without it
	// the policy reopen_covers gives its time to fewer endings.
	Interruptions Name = "interruptions"
	// SilencePolicy: a caller lets its silence end a hold only under the policy free. Without it the Python client
	// promises no keep-alives by default, so its silence ends no hold.
	SilencePolicy Name = "silence-policy"
	// EndsWithJob: a sidecar ends a detached hold that its job no longer renews, and an authority gives the lost
	// runner of such a hold the timed block. Without it the hold lasts for its time, and a lost runner needs a check.
	EndsWithJob Name = "ends-with-job"
)

// List returns the abilities of this version, in the form in which they are announced.
func List() []string {
	var out []string
	all := []Name{
		NodeTenants, TokenNodes, SilentNodes, Work, Pages, ListFilters, AuditFilters, Keeps, HandoverTimeout,
		LeaseResults, Reclaim, DetachPID, Devices, Delegation, Checks, RequestOptions, JobFence, RemoteWork,
		AllWaiting, NextSession, ExitCodes, Left, Claims, News, Grace, RecentWrites, Interruptions, SilencePolicy,
		EndsWithJob,
	}
	for _, n := range all {
		out = append(out, string(n))
	}
	return out
}

// Lacking returns the abilities of this version that are not in the list of the other side.
func Lacking(theirs []string) []string {
	return slices.DeleteFunc(List(), func(n string) bool { return slices.Contains(theirs, n) })
}

// Fields maps fields to the ability that a receiver needs to understand them.
type Fields map[protoreflect.FullName]Name

// Needed returns the fields of this version that need an ability.
func Needed() Fields { return neededAbilities }

// Beyond returns the fields that a side with these abilities would ignore.
func (f Fields) Beyond(theirs []string) Fields {
	rest := maps.Clone(f)
	maps.DeleteFunc(rest, func(_ protoreflect.FullName, need Name) bool { return slices.Contains(theirs, string(need)) })
	return rest
}

const protoPackagePrefix = "forgeyard.concurrency.v1."

var neededAbilities = Fields{
	protoPackagePrefix + "RevokeNodeRequest.tenants":          NodeTenants,
	protoPackagePrefix + "RestoreNodeRequest.tenants":         NodeTenants,
	protoPackagePrefix + "RemoveNodeRequest.tenants":          NodeTenants,
	protoPackagePrefix + "ResolveScopeRequest.without_nodes":  SilentNodes,
	protoPackagePrefix + "ResolveScopeRequest.without_reason": SilentNodes,

	protoPackagePrefix + "HoldRequest.keep_for": Keeps,
	protoPackagePrefix + "HoldRequest.if_kept":  Keeps,
	protoPackagePrefix + "Acquire.keep_for":     Keeps,
	protoPackagePrefix + "Acquire.if_kept":      Keeps,
	protoPackagePrefix + "Command.give_back":    Keeps,

	protoPackagePrefix + "DetachRequest.pid": DetachPID,

	protoPackagePrefix + "HoldRequest.check_for": Checks,
	protoPackagePrefix + "Acquire.check_for":     Checks,

	protoPackagePrefix + "HoldRequest.options": RequestOptions,
	protoPackagePrefix + "Acquire.options":     RequestOptions,

	protoPackagePrefix + "HoldRequest.confined_by": JobFence,

	protoPackagePrefix + "WorkRequest.remote":       RemoteWork,
	protoPackagePrefix + "WorkRequest.remote_ended": RemoteWork,

	protoPackagePrefix + "HoldRequest.any":      Devices,
	protoPackagePrefix + "Acquire.any":          Devices,
	protoPackagePrefix + "Command.drain_device": Devices,

	protoPackagePrefix + "CreateJoinTokenRequest.nodes": TokenNodes,

	protoPackagePrefix + "HandOverRequest.timeout": HandoverTimeout,

	protoPackagePrefix + "Command.result":             LeaseResults,
	protoPackagePrefix + "Command.reclaim":            Reclaim,
	protoPackagePrefix + "Command.reclaim_lost_grant": Reclaim,

	protoPackagePrefix + "Command.convert_use": Delegation,
	protoPackagePrefix + "Command.report_uses": Delegation,

	protoPackagePrefix + "ListLeasesRequest.page_token":       Pages,
	protoPackagePrefix + "ListWaitersRequest.page_token":      Pages,
	protoPackagePrefix + "ListNodesRequest.page_token":        Pages,
	protoPackagePrefix + "ListEffectsRequest.page_token":      Pages,
	protoPackagePrefix + "ListReservationsRequest.page_token": Pages,
	protoPackagePrefix + "ListIdempotencyRequest.page_token":  Pages,
	protoPackagePrefix + "ListJoinTokensRequest.page_token":   Pages,
	protoPackagePrefix + "ListBlockedRequest.page_token":      Pages,
	protoPackagePrefix + "ListAuditRequest.page_token":        Pages,

	protoPackagePrefix + "ListLeasesRequest.tenant":       ListFilters,
	protoPackagePrefix + "ListLeasesRequest.state":        ListFilters,
	protoPackagePrefix + "ListLeasesRequest.holder":       ListFilters,
	protoPackagePrefix + "ListLeasesRequest.q":            ListFilters,
	protoPackagePrefix + "ListWaitersRequest.tenant":      ListFilters,
	protoPackagePrefix + "ListWaitersRequest.state":       ListFilters,
	protoPackagePrefix + "ListWaitersRequest.holder":      ListFilters,
	protoPackagePrefix + "ListWaitersRequest.q":           ListFilters,
	protoPackagePrefix + "ListNodesRequest.q":             ListFilters,
	protoPackagePrefix + "ListReservationsRequest.tenant": ListFilters,
	protoPackagePrefix + "ListIdempotencyRequest.tenant":  ListFilters,

	protoPackagePrefix + "ListAuditRequest.since":   AuditFilters,
	protoPackagePrefix + "ListAuditRequest.until":   AuditFilters,
	protoPackagePrefix + "ListAuditRequest.by":      AuditFilters,
	protoPackagePrefix + "ListAuditRequest.actor":   AuditFilters,
	protoPackagePrefix + "ListAuditRequest.action":  AuditFilters,
	protoPackagePrefix + "ListAuditRequest.node":    AuditFilters,
	protoPackagePrefix + "ListAuditRequest.q":       AuditFilters,
	protoPackagePrefix + "ListBlockedRequest.scope": ListFilters,
}

// Side is one of the programs that serve requests.
type Side string

const (
	Authority Side = "authority"
	Sidecar   Side = "sidecar"
)

// OutdatedError says that one side is too old for a request, or for a response.
type OutdatedError struct {
	Side    Side   // the one to upgrade
	Unknown string // what it does not know
}

func (e *OutdatedError) Error() string {
	return fmt.Sprintf("this %s is too old: it does not know %s; upgrade the %s", e.Side, e.Unknown, e.Side)
}
