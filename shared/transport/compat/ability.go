package compat

import (
	"fmt"
	"slices"
)

// Name is the short name of an ability. Once announced it keeps its meaning.
type Name string

const (
	// News: the authority sends grants on the stream of the session.
	News Name = "news"
	// JobSteps: a sidecar ends a hold that has a job_pid with its job, and stops the running step after an early end.
	// It stays for good, because a pinned Action and a copied GitLab component ask for it.
	JobSteps Name = "job-steps"
	// StepFence: a sidecar passes all that the default fence promises to the steps of the GitHub Action, such as UDP.
	StepFence Name = "step-fence"
)

// List returns the abilities of this version, in the form in which they are announced.
//
// Peer 0.9: it refuses an authority without ends-with-job, sends no news to a sidecar without news, and logs each other
// name that is missing.
func List() []string {
	return []string{
		"node-tenants", "token-nodes", "silent-nodes", "work", "pages", "list-filters", "audit-filters",
		"keeps", "handover-timeout", "lease-results", "reclaim", "detach-pid", "devices", "delegation",
		"checks", "request-options", "job-fence", "remote-work", "all-waiting", "next-session", "exit-codes",
		"left", "claims", "news", "grace", "recent-writes", "interruptions", "silence-policy",
		"ends-with-job", "job-steps", "share-devices", "step-fence",
	}
}

// Lacking returns the abilities of this version that are not in the list of the other side.
func Lacking(theirs []string) []string {
	return slices.DeleteFunc(List(), func(n string) bool { return slices.Contains(theirs, n) })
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
