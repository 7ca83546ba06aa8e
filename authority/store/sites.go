package store

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Sites keeps the sites and domains as one value with a version (DESIGN 5.10). A version is never
// reused, and each transaction reads it with the generation, so a replica may keep the value.
type Sites interface {
	// ReadSites reads one snapshot. It fails with ErrBehind on an older copy of the database.
	ReadSites(ctx context.Context) (SiteRecords, error)
	// SaveSites waits for every transaction that has locked a scope, as a raise does. It fails with
	// ErrConflict unless version and generation are still those that were read.
	SaveSites(ctx context.Context, c SiteChange) error
	// Attend writes the mark of a replica into its row, and then reads the other rows (S4). The stored
	// Renewals never fall. It fails with ErrBehind if the row is missing.
	Attend(ctx context.Context, replica string, m domain.Mark) (Attendance, error)
	// HeardFrom stores the time at which a message of another site has arrived.
	HeardFrom(ctx context.Context, site string) error
}

// SiteRecords is what ReadSites found.
type SiteRecords struct {
	Standing // Now, Generation, Identity, Domains, Longest, Pausing, and CutAt without any doubt
	State    domain.State
	Heard    map[string]time.Time // by site
}

// SiteChange replaces the value that was read.
type SiteChange struct {
	Read    Standing
	Version string
	State   domain.State
	Audit   []lease.Audit
}

// Attendance is the result of Attend.
type Attendance struct {
	Generation epoch.Generation
	Domains    string         // the version
	Others     []domain.Other // that have attended, by id
	// Absent lists the ages of the rows of replicas that have never attended. Their programs are older,
	// or have no name for their site.
	Absent []time.Duration
}

// ErrSitesChanged is the ErrConflict of SaveSites.
var ErrSitesChanged = fmt.Errorf("%w: sites or generation have changed since they were read", ErrConflict)

// EncodeSites returns the stored form of a state.
func EncodeSites(s domain.State) (string, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return "", fmt.Errorf("encode sites: %w", err)
	}
	return string(text), nil
}

// DecodeSites reads the stored form. Without a version there is no state.
func DecodeSites(version, text string) (s domain.State, err error) {
	if version == "" {
		return s, nil
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return s, fmt.Errorf("%w: decode version %s of the sites: %w", ErrUnavailable, version, err)
	}
	return s, nil
}

// Add adds the row of another replica to Others or to Absent.
func (a *Attendance) Add(o domain.Other, attended bool) {
	if attended {
		a.Others = append(a.Others, o)
	} else {
		a.Absent = append(a.Absent, o.Age)
	}
}
