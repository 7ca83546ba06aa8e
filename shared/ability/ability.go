package ability

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Name is the short name of an ability. Once announced it keeps its meaning.
type Name string

// What changed the meaning of requests since the first release. A request that needs an ability
// is refused when the other side lacks it; fields says which.
const (
	// NodeTenants: decisions about nodes name the tenants. An older authority has one node of a
	// name for all tenants, and would decide about that of another one.
	NodeTenants Name = "node-tenants"
	// SilentNodes: a scope is reopened without the reports of named nodes. An older authority
	// waits for no report, and would also ignore those that were not named.
	SilentNodes Name = "silent-nodes"
	// Work: the outcome of work is unknown when its holder dies. An older sidecar has no such
	// call, and its client is told so.
	Work Name = "work"
	// Pages: a list continues after a token. An older authority would return its first page again.
	Pages Name = "pages"
	// ListFilters: lists are filtered by tenant, state, holder and text. An older authority would
	// return rows that do not match.
	ListFilters Name = "list-filters"
	// AuditFilters: the audit log is filtered by time, actor, action and node. An older authority
	// would return lines that do not match.
	AuditFilters Name = "audit-filters"
	// Keeps: a pipeline keeps a scope between its jobs. An older side would free the scope after the
	// first job, and start the next one whoever was in between.
	Keeps Name = "keeps"
)

// The requests of these work without the ability too, as they did in the first release.
const (
	// AllWaiting: a set lists every waiting request of the session. Without it, one that no
	// process knows any more stays in the queue until its time ends. It takes no scope: what it is
	// granted goes back.
	AllWaiting Name = "all-waiting"
	// NextSession: an attempt for an idempotency key continues in the next session of its process.
	// Without it the repeat is told that the request runs already, and executes nothing.
	NextSession Name = "next-session"
	// ExitCodes: an outcome has the exit code as a number. Without it the text of the outcome has
	// it, and is read instead.
	ExitCodes Name = "exit-codes"
	// Left: a node reports what it left after a cut of the history. Without it the node counts as
	// one that has not reported, so its scopes stay closed until a person decides.
	Left Name = "left"
	// Claims: the caller takes a grant with a call. Without it the sidecar takes it at once: a
	// caller that stands still then keeps others waiting, and no scope has two owners.
	Claims Name = "claims"
	// News: the authority sends grants on the stream of the session. Without it the sidecar gets a
	// hint, and fetches its set.
	News Name = "news"
)

// List returns the abilities of this version, in the form in which they are announced.
func List() []string {
	var out []string
	for _, n := range []Name{NodeTenants, SilentNodes, Work, Pages, ListFilters, AuditFilters, Keeps, AllWaiting, NextSession, ExitCodes, Left, Claims, News} {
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
func Needed() Fields { return fields }

// Beyond returns the fields that a side with these abilities would ignore.
func (f Fields) Beyond(theirs []string) Fields {
	rest := maps.Clone(f)
	maps.DeleteFunc(rest, func(_ protoreflect.FullName, need Name) bool { return slices.Contains(theirs, string(need)) })
	return rest
}

const wire = "forgeyard.concurrency.v1."

var fields = Fields{
	wire + "RevokeNodeRequest.tenants":          NodeTenants,
	wire + "RestoreNodeRequest.tenants":         NodeTenants,
	wire + "RemoveNodeRequest.tenants":          NodeTenants,
	wire + "ResolveScopeRequest.without_nodes":  SilentNodes,
	wire + "ResolveScopeRequest.without_reason": SilentNodes,

	wire + "HoldRequest.keep_for": Keeps,
	wire + "HoldRequest.if_kept":  Keeps,
	wire + "Acquire.keep_for":     Keeps,
	wire + "Acquire.if_kept":      Keeps,
	wire + "Command.give_back":    Keeps,

	wire + "ListLeasesRequest.page_token":       Pages,
	wire + "ListWaitersRequest.page_token":      Pages,
	wire + "ListNodesRequest.page_token":        Pages,
	wire + "ListEffectsRequest.page_token":      Pages,
	wire + "ListReservationsRequest.page_token": Pages,
	wire + "ListIdempotencyRequest.page_token":  Pages,
	wire + "ListJoinTokensRequest.page_token":   Pages,
	wire + "ListBlockedRequest.page_token":      Pages,
	wire + "ListAuditRequest.page_token":        Pages,

	wire + "ListLeasesRequest.tenant":       ListFilters,
	wire + "ListLeasesRequest.state":        ListFilters,
	wire + "ListLeasesRequest.holder":       ListFilters,
	wire + "ListLeasesRequest.q":            ListFilters,
	wire + "ListWaitersRequest.tenant":      ListFilters,
	wire + "ListWaitersRequest.state":       ListFilters,
	wire + "ListWaitersRequest.holder":      ListFilters,
	wire + "ListWaitersRequest.q":           ListFilters,
	wire + "ListNodesRequest.q":             ListFilters,
	wire + "ListReservationsRequest.tenant": ListFilters,
	wire + "ListIdempotencyRequest.tenant":  ListFilters,

	wire + "ListAuditRequest.since":   AuditFilters,
	wire + "ListAuditRequest.until":   AuditFilters,
	wire + "ListAuditRequest.by":      AuditFilters,
	wire + "ListAuditRequest.actor":   AuditFilters,
	wire + "ListAuditRequest.action":  AuditFilters,
	wire + "ListAuditRequest.node":    AuditFilters,
	wire + "ListAuditRequest.q":       AuditFilters,
	wire + "ListBlockedRequest.scope": ListFilters,
}

// Side is one of the programs that serve requests.
type Side string

// The sides.
const (
	Authority Side = "authority"
	Sidecar   Side = "sidecar"
)

// OutdatedError says that one side is too old for a request, or for an answer.
type OutdatedError struct {
	Side    Side   // the one to upgrade
	Unknown string // what it does not know
}

// Error implements error.
func (e *OutdatedError) Error() string {
	return fmt.Sprintf("this %s is too old: it does not know %s; upgrade the %s", e.Side, e.Unknown, e.Side)
}
