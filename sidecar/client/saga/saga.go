package saga

import (
	"context"
	"fmt"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const (
	defaultTimeout = time.Minute
	undoTimeout    = 5 * time.Second // for each step: what is not undone by then ends by itself
)

// Domain is one site: the authority that owns some scopes, with a sidecar.
type Domain struct {
	// Authority is its operator API, as package operator connects to it. The
	// token needs concurrency.read and concurrency.reservation.manage.
	Authority pb.ConcurrencyServiceClient
	Sidecar   *client.Client // this machine's
}

// Domains are the sites that a program can reach, by name. Every program must call
// them the same.
type Domains map[string]Domain

// Request says what to take together.
type Request struct {
	Places []Place
	// Within is how long it may take until everything is held, and how long the
	// reservations last when the caller dies; the default is a minute.
	Within time.Duration
	Holder lease.Holder // the default is the process
	Grace  bool         // each hold is acquired with client.Grace
}

// Acquire returns once everything is held. ctx bounds the acquisition only; what
// is held lives until Release, a loss, or the end of the process. A failure is a
// *FailedError.
func (d Domains) Acquire(ctx context.Context, r Request) (*Held, error) {
	plan, err := NewPlan(r.Places)
	if err != nil {
		return nil, fmt.Errorf("acquire: %w", err)
	}
	if r.Within <= 0 {
		r.Within = defaultTimeout
	}
	system := clock.System()
	until := system.Boot().Add(r.Within)
	parts := map[Place]*part{}
	for _, p := range r.Places {
		domain, known := d[p.Domain]
		if !known {
			return nil, fmt.Errorf("acquire %s: the domain is not known", p)
		}
		parts[p] = &part{domain: domain, scope: p.Scope, holder: r.Holder, grace: r.Grace, until: until, clock: system}
	}
	ctx, cancel := withNamedTimeout(ctx, r.Within)
	defer cancel()
	if err := plan.Run(func(s Step) error { return parts[s.Place].runStep(ctx, s.Action) }); err != nil {
		return nil, err
	}
	return newHeld(ctx, parts), nil
}

func withNamedTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, fmt.Errorf("not within %s", d))
}
