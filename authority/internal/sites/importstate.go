package sites

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// commandChunkSize leaves room in the queue of the engine for other callers.
const commandChunkSize = 200

// storeHandoverState stores the handover state of each domain that this site gains by an answer.
// None of it takes effect until the site stores its ownership, so it may stop and be retried at any
// point. done has the nonces of the questions for which it has finished.
func (s *Service) storeHandoverState(ctx context.Context, state, after domain.State, now time.Time, a Letter, done map[domain.Pattern]string) error {
	for _, l := range a.Luggage {
		i := slices.IndexFunc(a.Domains, func(d domain.Entry) bool { return d.Pattern == l.Pattern })
		if next, _ := after.Row(l.Pattern); i < 0 || next.Site != state.Site || !state.Gains(a.From, a.Domains[i]) || done[l.Pattern] == a.Domains[i].Nonce {
			continue
		}
		alive, err := s.listLiveReservations(ctx, l.Pattern, now)
		if err != nil {
			return err
		}
		row, _ := state.Row(l.Pattern)
		commands, err := incomingDomain{domains: state.Index(), row: row, from: a.From}.importCommands(l, alive)
		if err != nil {
			return err
		}
		if err := s.runCommands(ctx, commands); err != nil {
			return fmt.Errorf("store what comes along with %s: %w", l.Pattern, err)
		}
		done[l.Pattern] = row.Nonce
	}
	return nil
}

// runCommands fails with store.ErrConflict if a command was refused, because its records have changed.
func (s *Service) runCommands(ctx context.Context, commands []decide.Command) error {
	for chunk := range slices.Chunk(commands, commandChunkSize) {
		for _, reply := range s.replica.Engine.DoAll(ctx, chunk) {
			if reply.Err != nil {
				return reply.Err
			}
			if a := reply.Result.Answer; a.Code == lease.Rejected {
				return fmt.Errorf("%w: %s", store.ErrConflict, a.Detail)
			}
		}
	}
	return nil
}

// incomingDomain is a domain that comes from another site, as this one knows it before.
type incomingDomain struct {
	domains *domain.Map
	row     domain.Row
	from    string
}

// importCommands returns the commands that make the reservations and ordinals of the domain those
// of its handover state. Additions come first.
func (v incomingDomain) importCommands(l Luggage, alive []reservation.Reservation) ([]decide.Command, error) {
	missing, outdated := v.diffReservations(l.Closings, alive)
	var out []decide.Command
	var malformed error
	add := func(on string, kind reservation.Kind, p lease.Parcel) {
		var sc scope.Scope
		if kind != reservation.Freeze {
			sc, _ = scope.Parse(on)
		}
		if kind != reservation.Freeze && sc.IsZero() || len(p.End) == 0 && !v.row.Pattern.Contains(domain.Pattern(on)) {
			malformed = domain.Refuse(domain.NotNow, "the answer has %.300q, which is not in the domain %s", on, v.row.Pattern)
		}
		p.Domain, p.Nonce, p.From = v.row.Pattern, v.row.Nonce, v.from
		out = append(out, decide.Command{Action: decide.Unpack(sc, p)})
	}
	for _, r := range missing {
		add(r.On, r.Kind, lease.Parcel{Add: []reservation.Reservation{v.withDerivedID(r)}})
	}
	for _, name := range slices.Sorted(maps.Keys(l.Ordinals)) {
		add(name, "", lease.Parcel{Ordinal: new(l.Ordinals[name])})
	}
	for _, r := range outdated {
		add(r.On, r.Kind, lease.Parcel{End: []reservation.Reservation{r}, Add: v.freezesForOtherDomains(r)})
	}
	return out, malformed
}

// diffReservations returns the freezes and drains that arrived and that this site lacks, and the
// reservations that it still has from the time when it owned the domain and that did not come back
// unchanged.
func (v incomingDomain) diffReservations(came, alive []reservation.Reservation) (missing, outdated []reservation.Reservation) {
	lacks := map[string]bool{}
	for _, r := range came {
		lacks[reservationFingerprint(r)] = true
	}
	others := v.domains.Inside(v.row.Pattern)
	for _, r := range alive {
		parts := r.Within(string(v.row.Pattern), others...)
		isBack := !slices.ContainsFunc(parts, func(part reservation.Reservation) bool { _, ok := lacks[reservationFingerprint(part)]; return !ok })
		if isBack {
			for _, part := range parts {
				lacks[reservationFingerprint(part)] = false
			}
		} else if !v.wasNotHandedOver(r) {
			outdated = append(outdated, r)
		}
	}
	return slices.DeleteFunc(slices.Clone(came), func(r reservation.Reservation) bool { return !lacks[reservationFingerprint(r)] }), outdated
}

// wasNotHandedOver reports whether r is also for domains of this site, and did not go along with this one, so
// that nobody can have lifted it there. It holds in the domain from now on.
func (v incomingDomain) wasNotHandedOver(r reservation.Reservation) bool {
	id, _ := ulid.Parse(r.ID)
	went := v.row.Last.Action == domain.HandedOver && !id.Timestamp().After(v.row.Last.At)
	return !went && slices.ContainsFunc(v.domains.Touched(r.On), func(d domain.Row) bool {
		return d.Site == v.domains.Site && len(r.Within(string(d.Pattern))) > 0
	})
}

// freezesForOtherDomains returns the parts of r that cover this site's other domains and the scopes
// outside. Domains of other sites bring their own when they arrive.
func (v incomingDomain) freezesForOtherDomains(r reservation.Reservation) (out []reservation.Reservation) {
	if outside, left := r.Without(string(v.row.Pattern)); left {
		out = append(out, v.withDerivedID(outside))
	}
	for _, inner := range v.domains.Inside(v.row.Pattern) {
		if v.domains.Of(inner).Site != v.domains.Site {
			continue
		}
		for _, part := range r.Within(inner, v.domains.Inside(domain.Pattern(inner))...) {
			out = append(out, v.withDerivedID(part))
		}
	}
	return out
}

// reservationFingerprint is the content of a reservation without its id, and so the same at every
// site.
func reservationFingerprint(r reservation.Reservation) string {
	return fmt.Sprintf("%q %d %d", []string{string(r.Kind), r.On, r.Except, r.Owner, r.Why, string(r.Cause)}, r.StartsAt.UnixMicro(), r.ExpiresAt.UnixMicro())
}

// withDerivedID gives r an id that no earlier handover of the domain has used, and that is the same
// on every replica. The id keeps its time.
func (v incomingDomain) withDerivedID(r reservation.Reservation) reservation.Reservation {
	id, _ := ulid.Parse(r.ID)
	sum := sha256.Sum256([]byte(v.row.Nonce + r.ID + reservationFingerprint(r)))
	copy(id[6:], sum[:])
	r.ID = id.String()
	return r
}
