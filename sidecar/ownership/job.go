package ownership

import (
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Job is the id of a job on one machine. Several jobs can have one lineage, but not one id. Like a
// lineage it has parts: the job ci-7 includes ci-7/a and ci-7/b. It is no secret, and empty if unknown.
type Job string

// Includes reports whether other is j, or a part of it. An unknown job includes none.
func (j Job) Includes(other Job) bool { return lease.PartOf(string(other), string(j)) }

// Root returns the outermost job that includes j.
func (j Job) Root() Job {
	root, _, _ := strings.Cut(string(j), "/")
	return Job(root)
}

// sessionPrefix begins the id of a job outside CI. The commands of every release use it.
const sessionPrefix = "session-"

// NewSessionJob returns the job of a process that has nothing but its session.
func NewSessionJob(session int) Job { return Job(sessionPrefix + strconv.Itoa(session)) }

// CIJob returns the root of j if a CI system or the user has named that, and else "".
func (j Job) CIJob() Job {
	if strings.HasPrefix(string(j), sessionPrefix) {
		return ""
	}
	return j.Root()
}

// Releaser is a caller that ends the detached holds of a lineage without their keys.
type Releaser struct {
	Job    Job
	Leases []string // that earlier steps of its job have acquired for the lineage
}

// Owns reports whether the caller may end a hold of this job and lease. A hold without a job has only
// its lineage, so it belongs to a caller that knows of no lease.
func (r Releaser) Owns(job Job, lease string) bool {
	if r.Job.Includes(job) || slices.Contains(r.Leases, lease) {
		return true
	}
	return job == "" && len(r.Leases) == 0
}

// `forgeyard acquire` finds the loan of devices that it extends by the id of its job, and a sidecar that stops tells
// a borrower from a job.
const (
	loanPrefix    = "loan-"
	loanHashBytes = 12
)

// NewLoanSuffix returns the end of the id of a loan. It is the same for each repeat of a command.
func NewLoanSuffix(command string) string {
	sum := sha256.Sum256([]byte(command))
	return fmt.Sprintf("/%s%x", loanPrefix, sum[:loanHashBytes])
}

// IsLoan reports whether j ends as the id of a loan.
func (j Job) IsLoan() bool {
	hash, hasPrefix := strings.CutPrefix(path.Base(string(j)), loanPrefix)
	return hasPrefix && len(hash) == 2*loanHashBytes
}
