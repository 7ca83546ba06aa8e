package store

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// NodeState says whether a node may connect.
type NodeState string

// The states of a node. Without a decision of an operator, its certificate is enough to admit it.
const (
	NodeAdmitted NodeState = "admitted"
	NodeRevoked  NodeState = "revoked" // its certificates and its enrolment are rejected until it is restored
	NodeRemoved  NodeState = "removed" // its present certificates are rejected; a new enrolment admits it
)

// Certificate describes the certificate that a node has authenticated with.
type Certificate struct {
	Issuer    string // key that signed it
	IssuedAt  time.Time
	ExpiresAt time.Time
}

// Node is what the authority knows of a node beside its sessions. A node that has never connected
// and has no decision of an operator has an empty Name. A name with other tenants is another node.
type Node struct {
	Name string
	// Tenants is empty in a decision about any node with that name.
	Tenants   []string
	State     NodeState
	Reason    string
	ChangedBy string
	// ChangedAt is zero until the first decision. It rises with each decision, even if the clock was set back.
	ChangedAt time.Time
	// AdmitFrom rejects the certificates that were issued before it.
	AdmitFrom   time.Time
	Certificate Certificate
	SeenAt      time.Time
	// ReportedAt is when the node last reported which of its effects have no outcome. It is zero if it never has.
	ReportedAt time.Time
	// Via is the replica that the node last connected to.
	Via string
	// Software names the program and the build at the last connection.
	Software string
	Health   nodehealth.Health
	// OneJob says that the sidecar ends with its job, as it reported at its last connection.
	OneJob bool
	// ResetHooks are those that the node declared at its last registration. See the interface ResetHooks.
	ResetHooks []ResetHook
}

// Visit is a connection or an enrolment of a node, with its certificate.
type Visit struct {
	Node        string
	Tenants     []string
	Certificate Certificate
	Enrolled    bool   // the certificate was made just now
	Via         string // the replica; empty: keeps the stored value
	Software    string // program and build; empty: keeps the stored value
	OneJob      bool
}

// Transient reports whether the node may be forgotten when it has no session: it serves one job, and
// no operator has decided about it.
func (n Node) Transient() bool { return n.OneJob && n.State == NodeAdmitted && n.ChangedAt.IsZero() }

// Refuses returns why a certificate of the node is rejected, or "" if it is accepted.
func (n Node) Refuses(c Certificate) string {
	switch {
	case n.State == NodeRevoked || n.State == NodeRemoved:
		return fmt.Sprintf("node %s was %s by %s on %s: %s", n.Name, n.State, n.ChangedBy, timetext.Format(n.ChangedAt.UTC()), n.Reason)
	case c.IssuedAt.Before(n.AdmitFrom):
		return fmt.Sprintf("node %s was removed, so this certificate is rejected permanently", n.Name)
	}
	return ""
}

// Of reports whether the node has exactly these tenants.
func (n Node) Of(tenants []string) bool { return slices.Equal(Ordered(n.Tenants), Ordered(tenants)) }

// Refusal returns why a node of these tenants is rejected with a certificate, or "" if it is
// accepted. named are all nodes of its name. A node that has never connected with exactly these
// tenants may be a rejected one with an older certificate, so each of them that shares a tenant
// counts.
func Refusal(named []Node, tenants []string, c Certificate) string {
	if own := slices.IndexFunc(named, func(n Node) bool { return n.Of(tenants) }); own >= 0 {
		return named[own].Refuses(c)
	}
	for _, n := range named {
		if why := n.Refuses(c); why != "" && lease.SameNode(n.Tenants, tenants) {
			return why
		}
	}
	return ""
}

// NodeKey is the key of a node whose name was taken by a node of other tenants. The first
// one has its name alone as its key, as in the version before, whose programs read it.
func NodeKey(name string, tenants []string) string {
	return name + keySeparator + strings.Join(Ordered(tenants), "+")
}

// NodeNamed is the name in a key.
func NodeNamed(key string) string {
	name, _, _ := strings.Cut(key, keySeparator)
	return name
}

const keySeparator = "@" // in no name

// Ordered is how a store writes the tenants of a node.
func Ordered(tenants []string) []string {
	return append([]string{}, slices.Compact(slices.Sorted(slices.Values(tenants)))...) // none is an empty list
}

// NodeChange is an operator's decision about a node.
type NodeChange struct {
	Name    string
	Tenants []string  // all that it has
	From    NodeState // the state that the decision is based on; empty: none was known
	To      NodeState
	By      string
	Reason  string
}

// ErrTokenRefused says that a join token is unknown, spent or expired.
var ErrTokenRefused = errors.New("store: join token unknown, spent or expired")

// JoinToken lets a node enrol. The secret is known by its hash only.
type JoinToken struct {
	Hash      [32]byte
	Tenants   []string
	Uses      int // allowed in all. Data 0.1: it can be 0
	UsesLeft  int
	ExpiresAt time.Time
	MadeBy    string
	MadeAt    time.Time
}

// Fingerprint names the token in lists and logs: the first 16 hexadecimal
// digits of its hash tell nothing about the secret.
func (t JoinToken) Fingerprint() string { return hex.EncodeToString(t.Hash[:8]) }

// Fleet is the part of the contract about nodes and their enrolment.
type Fleet interface {
	// SeeNode records a visit and returns what is known of the node. An enrolment admits a removed
	// node again, with certificates from that one on. If there is a decision about any node with
	// that name, it is returned instead.
	SeeNode(ctx context.Context, v Visit) (Node, error)
	// Nodes lists them by name; Named only those of one name, Refused only those that are
	// not admitted.
	Nodes(ctx context.Context) ([]Node, error)
	Named(ctx context.Context, name string) ([]Node, error)
	Refused(ctx context.Context) ([]Node, error)
	// NodeReported records that a node has reported which of its effects have no outcome. A data
	// loss deletes these times, because the clock may have been set back since.
	NodeReported(ctx context.Context, name string, tenants []string, at time.Time) error
	// ReportHealth merges each report into the Health of its node. It skips nodes that were never seen.
	// There is at most one report for a node.
	ReportHealth(ctx context.Context, reports []HealthReport) error
	// ChangeNode writes a decision and its audit line, both or none. A removed node that gets any
	// other state needs a certificate issued from now on. It fails with ErrConflict when the node's state
	// is not c.From any more.
	ChangeNode(ctx context.Context, c NodeChange) error
	// PutNodeDecision writes the decision of after, with its original times, and the audit line. It fails
	// with ErrConflict unless the node still has the decision of before. It writes again what a data loss has
	// lost: otherwise the certificates from before a lost removal would be accepted again.
	PutNodeDecision(ctx context.Context, before, after Node, line lease.Audit) error

	// SaveResetHooks replaces Node.ResetHooks. It skips a node that was never seen.
	SaveResetHooks(ctx context.Context, d DeclaredHooks) error
	// ListResetHooks returns the hooks of the nodes that are not removed, in any order. The node of one job
	// is listed only while it has an open session. It runs with each sweep, so it must not read other nodes.
	ListResetHooks(ctx context.Context) ([]DeclaredHooks, error)

	PutJoinToken(ctx context.Context, t JoinToken) error
	// SpendJoinToken takes one use. It fails with ErrTokenRefused.
	SpendJoinToken(ctx context.Context, hash [32]byte) (JoinToken, error)
	// LimitJoinToken lowers the uses that a token has left, after a data loss has given some back. It never raises them.
	LimitJoinToken(ctx context.Context, hash [32]byte, usesLeft int) (changed bool, _ error)
	// JoinTokens lists those that are not pruned yet, newest first.
	JoinTokens(ctx context.Context) ([]JoinToken, error)
	// DropJoinToken fails with ErrTokenRefused when there is none.
	DropJoinToken(ctx context.Context, hash [32]byte) error

	// Record writes one audit line, at the store's own time.
	Record(ctx context.Context, a lease.Audit) error
}

// OpenDataLoss returns the time of the earliest data loss that still keeps a scope closed, or zero.
//
// A node whose session has ended since then may not have reported yet. A further data loss therefore
// sets the end of such a session to its own time, so that the node is still waited for.
func (l Loaded) OpenDataLoss() (first time.Time) {
	for _, r := range l.Scopes {
		if at := r.ForgottenAt; !at.IsZero() && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// HealthReport is what a node has reported about itself.
type HealthReport struct {
	Node    string
	Tenants []string
	Report  nodehealth.Report
	At      time.Time // of its arrival, by the store's clock
}

// EncodeHealth returns the text of the column that the SQL stores have for it.
func EncodeHealth(h nodehealth.Health) string {
	text, err := json.Marshal(h)
	if err != nil { // a time beyond the year 9999
		return ""
	}
	return string(text)
}

// DecodeHealth reads that column. What it cannot read counts as no report, because the row of a
// node is needed to admit it.
func DecodeHealth(text string) nodehealth.Health {
	var h nodehealth.Health
	if text == "" || json.Unmarshal([]byte(text), &h) != nil {
		return nodehealth.Health{}
	}
	return h
}

// ResetHook is what a node has declared about one of its reset hooks.
type ResetHook struct {
	Match string `json:"match"`           // a scope pattern
	Heals bool   `json:"heals,omitempty"` // it retries a failed reset, and checks idle scopes
}

// DeclaredHooks are the reset hooks of one node, in the order of its configuration.
type DeclaredHooks struct {
	Node    string
	Tenants []string
	Hooks   []ResetHook
}
