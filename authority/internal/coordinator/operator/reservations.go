package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// ReservationRequest asks to reserve units of a scope, or to close scopes to new leases.
type ReservationRequest struct {
	CommandID string
	Kind      reservation.Kind // "": units
	On        string           // a scope; of a freeze a pattern of scopes of one tenant
	Units     int              // 0: 1
	Owner     string           // "": the user
	Why       string
	Cause     reservation.Cause
	StartsAt  time.Time // zero: now
	ExpiresAt time.Time
	For       time.Duration // instead of ExpiresAt
	// IsNew lets a freeze name a scope that is not known yet.
	IsNew bool
}

// CreateReservation makes the reservation, freeze or drain, or says what is in the way.
func (c *Coordinator) CreateReservation(ctx context.Context, p access.Operator, r ReservationRequest) (lease.Answer, bool, error) {
	want, on, err := c.checkReservation(ctx, p, r)
	if err != nil {
		return lease.Answer{}, false, err
	}
	if want.Kind == reservation.Units { // an idle delegation must not count as a holder in its way
		if _, err := c.core.RecallAndWait(ctx, want.On, p.Principal()+" asks for a reservation"); err != nil {
			return lease.Answer{}, false, err
		}
	}
	a, replayed, err := c.runReservationCommand(ctx, p, r.CommandID, coordinator.Digest("promise", []any{want, r.For}), c.buildReserveAction(p, on, want, r.For))
	if err == nil && a.Code == lease.Done && a.Reservation != nil {
		a = c.recallForReservation(ctx, a)
		if warning := c.describeUnknownDevice(p, on); warning != "" {
			a.Detail = strings.TrimPrefix(a.Detail+"; "+warning, "; ")
		}
	}
	return a, replayed, err
}

// describeUnknownDevice returns a warning if s is probably a misspelt device name, or "". It is no reason to
// reject, because operators drain a device before they list it.
func (c *Coordinator) describeUnknownDevice(p access.Operator, s scope.Scope) string {
	if s.IsZero() {
		return ""
	}
	inv := c.core.Inventory()
	policy := c.cfg.Policies.Find(s).Policy
	mayRead := func(other scope.Scope) bool { return p.MayOn(access.Read, other.String()) == nil }
	if err := inv.CheckName(s, policy, mayRead); err != nil {
		return err.Error()
	}
	return inv.DescribeMisspelling(s, policy, mayRead)
}

func (c *Coordinator) buildReserveAction(p access.Operator, on scope.Scope, want reservation.Reservation, lasts time.Duration) decide.Action {
	want.ID = c.cfg.NewID()
	return decide.Reserve(on, lease.ReserveRequest{Reservation: want, For: lasts, Actor: p.Principal()})
}

// checkReservation checks rights and values, and returns the reservation with its scope.
func (c *Coordinator) checkReservation(ctx context.Context, p access.Operator, r ReservationRequest) (want reservation.Reservation, on scope.Scope, err error) {
	if err := checkAnyReserveRole(p); err != nil {
		return want, on, err
	}
	if want, err = r.toReservation(p); err != nil {
		return want, on, err
	}
	if on, err = normalizeReservationTarget(&want); err != nil {
		return want, on, err
	}
	hidden := fmt.Errorf("%s of tenant %s: %w: you cannot see it", want.On, want.Tenant(), coordinator.ErrNotFound)
	if err := checkMayReserve(p, want, hidden); err != nil {
		return want, on, err
	}
	mayRead := func(entry string) bool { return p.MayOn(access.Read, entry) == nil }
	if err := c.core.CheckPatternListed(want.On, mayRead); err != nil {
		return want, on, translatePolicyError(err)
	}
	if want.Kind == reservation.Freeze && !r.IsNew {
		return want, on, c.checkKnownScope(ctx, want.On)
	}
	return want, on, nil
}

// checkKnownScope refuses a name that is probably misspelt, because its freeze would leave the real scope open.
func (c *Coordinator) checkKnownScope(ctx context.Context, pattern string) error {
	if strings.Contains(pattern, "*") {
		return nil
	}
	s, err := input.ParseScope("on", pattern)
	if err != nil {
		return err
	}
	isListed := c.cfg.Policies.ListsByName(s) || c.core.Inventory().Find(s) != nil
	isOfOtherSite := c.checkPatternOwnedHere(pattern) != nil // the rule then names that site
	if isListed || isOfOtherSite {
		return nil
	}
	records, err := c.cfg.Store.RecordsOf(ctx, []scope.Scope{s})
	if err != nil || len(records) > 0 {
		return err
	}
	return &input.Error{Field: "on", Value: pattern, Problem: "no job has used this scope, and it is not listed, so a freeze would stop nothing. " +
		"Check the spelling. If the scope is new, add --new"}
}

func (r ReservationRequest) toReservation(p access.Operator) (reservation.Reservation, error) {
	out := reservation.Reservation{
		Kind:      r.Kind,
		On:        r.On,
		Owner:     strings.TrimSpace(r.Owner),
		Why:       strings.TrimSpace(r.Why),
		Cause:     r.Cause,
		Units:     r.Units,
		StartsAt:  r.StartsAt.UTC().Truncate(time.Microsecond),
		ExpiresAt: r.ExpiresAt.UTC().Truncate(time.Microsecond),
	}
	if out.Kind == "" {
		out.Kind = reservation.Units
	}
	if err := input.CheckOneOf("kind", out.Kind, reservation.Kinds()); err != nil {
		return out, err
	}
	if err := input.CheckOptionalName("cause", string(out.Cause)); err != nil {
		return out, err
	}
	if out.Kind == reservation.Units && out.Units == 0 {
		out.Units = 1
	}
	if out.Owner == "" || out.Kind != reservation.Units {
		out.Owner = p.Principal()
	}
	if out.Kind != reservation.Units && out.Units != 0 {
		return out, &input.Error{Field: "units", Value: fmt.Sprint(out.Units), Problem: "must be absent: a " + string(out.Kind) + " closes the whole scope"}
	}
	if r.For < 0 || r.For > 0 && !r.ExpiresAt.IsZero() {
		return out, &input.Error{Field: "last", Value: timetext.Short(r.For), Problem: "must be above 0; give either a length or an end"}
	}
	if out.Kind != reservation.Drain && r.For == 0 && r.ExpiresAt.IsZero() {
		return out, &input.Error{Field: "expires_at", Problem: "must be given, or else a length"}
	}
	if err := input.CheckName("owner", out.Owner); err != nil {
		return out, err
	}
	if out.Why != "" || out.Kind != reservation.Units {
		return out, input.CheckText("why", out.Why, input.MaxReason)
	}
	return out, nil
}

// normalizeReservationTarget checks what r is on, and makes it canonical. The scope of a freeze
// is zero.
func normalizeReservationTarget(r *reservation.Reservation) (scope.Scope, error) {
	if r.Kind == reservation.Freeze {
		pattern, err := scope.ParsePattern(r.On)
		if err == nil {
			err = scope.CheckMatchable(pattern.String())
		}
		if err != nil {
			return scope.Scope{}, input.ScopeError("on", r.On, err)
		}
		r.On = pattern.String()
		return scope.Scope{}, nil
	}
	s, err := input.ParseScope("on", r.On)
	if err != nil {
		return scope.Scope{}, err
	}
	r.On = s.String()
	return s, nil
}

// checkAnyReserveRole is the first check of every change of a reservation.
func checkAnyReserveRole(p access.Operator) error {
	if p.May(access.Acquire) == nil {
		return nil
	}
	return p.May(access.ManageReservation)
}

// MayReserveAnywhere reports whether there is any reservation that the user may make.
func MayReserveAnywhere(p access.Operator) bool { return checkAnyReserveRole(p) == nil }

// MayReserve reports whether the user may make or change r. The role Acquire is enough for units
// that are reserved for the user, by name or by principal, which an empty owner means too.
func MayReserve(p access.Operator, r reservation.Reservation) bool {
	isOwn := r.Kind == reservation.Units && slices.Contains([]string{"", p.Name, p.Principal()}, r.Owner)
	if isOwn && p.MayOn(access.Acquire, r.On) == nil {
		return true
	}
	return p.MayOn(access.ManageReservation, r.On) == nil
}

// checkMayReserve is MayReserve with an error. A user who sees nothing of what r is on gets the
// error hidden.
func checkMayReserve(p access.Operator, r reservation.Reservation, hidden error) error {
	if MayReserve(p, r) {
		return nil
	}
	err := p.MayOn(access.ManageReservation, r.On)
	roles := []access.Role{access.Read, access.Acquire, access.ManageReservation}
	if !slices.ContainsFunc(roles, func(role access.Role) bool { return p.MayOnPart(role, r.On) }) {
		return hidden
	}
	return err
}

// Extension moves the end of a reservation or freeze to a time, or by so much.
type Extension struct {
	CommandID string
	ID        string
	ExpiresAt time.Time
	By        time.Duration // instead of ExpiresAt
}

// ExtendReservation keeps a reservation for longer, if there is room.
func (c *Coordinator) ExtendReservation(ctx context.Context, p access.Operator, r Extension) (lease.Answer, bool, error) {
	if (r.By > 0) != r.ExpiresAt.IsZero() || r.By < 0 {
		return lease.Answer{}, false, &input.Error{Field: "extend", Value: timetext.Short(r.By), Problem: "must be above 0; give either a length or an end"}
	}
	found, on, err := c.findReservationToChange(ctx, p, r.ID)
	if err != nil {
		return lease.Answer{}, false, err
	}
	until := r.ExpiresAt.UTC().Truncate(time.Microsecond)
	return c.runReservationCommand(ctx, p, r.CommandID, coordinator.Digest("prolong", []any{found.ID, until, r.By}),
		decide.Prolong(on, lease.ReservationRequest{Seen: found, Until: until, For: r.By, Actor: p.Principal()}))
}

// ReleaseReservation cancels a reservation, or lifts a freeze or drain. name is its id. The only
// freeze or drain on a scope or pattern can also be named by that scope or pattern.
func (c *Coordinator) ReleaseReservation(ctx context.Context, p access.Operator, commandID, name, why string) (lease.Answer, bool, error) {
	found, on, err := c.findReservationToChange(ctx, p, name)
	if err != nil {
		return lease.Answer{}, false, err
	}
	why = strings.TrimSpace(why)
	if why != "" || found.Kind != reservation.Units {
		if err := input.CheckText("why", why, input.MaxReason); err != nil {
			return lease.Answer{}, false, err
		}
	}
	a, replayed, err := c.runReservationCommand(ctx, p, commandID, coordinator.Digest("unpromise", []any{found.ID, why}),
		decide.Unreserve(on, lease.ReservationRequest{Seen: found, Actor: p.Principal(), Why: why}))
	if err == nil && a.Code == lease.Done && found.Kind == reservation.Drain && c.isQuarantined(ctx, on) {
		warning := on.String() + " stays quarantined: no reset runs and no job gets it until an administrator reopens it"
		a.Detail = strings.TrimPrefix(a.Detail+"; "+warning, "; ")
	}
	return a, replayed, err
}

// isQuarantined reports false if the store fails, because a warning must not hide a stored decision.
func (c *Coordinator) isQuarantined(ctx context.Context, s scope.Scope) bool {
	records, _ := c.cfg.Store.RecordsOf(ctx, []scope.Scope{s})
	for _, record := range records {
		if record.State == lease.Quarantined {
			return true
		}
	}
	return false
}

// findReservationToChange finds a reservation by id or target, and checks that the user may change
// it.
func (c *Coordinator) findReservationToChange(ctx context.Context, p access.Operator, name string) (reservation.Reservation, scope.Scope, error) {
	var none reservation.Reservation
	if err := checkAnyReserveRole(p); err != nil {
		return none, scope.Scope{}, err
	}
	if err := input.CheckText("reservation", name, 2*scope.MaxName); err != nil {
		return none, scope.Scope{}, err
	}
	filter := store.ReservationFilter{ID: name, Ended: true}
	if strings.Contains(name, "/") {
		filter = store.ReservationFilter{On: canonicalPattern(name)}
		if err := c.checkPatternOwnedHere(filter.On); err != nil && p.MayOn(access.ManageReservation, filter.On) == nil {
			return none, scope.Scope{}, err
		}
	}
	found, err := c.cfg.Store.ListReservations(ctx, filter)
	if err != nil {
		return none, scope.Scope{}, err
	}
	found = slices.DeleteFunc(found, func(r reservation.Reservation) bool {
		return errors.Is(checkMayReserve(p, r, coordinator.ErrNotFound), coordinator.ErrNotFound) || filter.ID == "" && r.Kind == reservation.Units
	})
	switch len(found) {
	case 0:
		return none, scope.Scope{}, c.explainMissingReservation(ctx, p, name)
	case 1:
	default:
		return none, scope.Scope{}, &input.Error{Field: "reservation", Value: name, Problem: fmt.Sprintf("matches several reservations; use an id, for example %s or %s", found[0].ID, found[1].ID)}
	}
	if err := checkMayReserve(p, found[0], coordinator.ErrNotFound); err != nil {
		return none, scope.Scope{}, err
	}
	if found[0].Kind == reservation.Freeze {
		return found[0], scope.Scope{}, nil
	}
	on, err := scope.Parse(found[0].On)
	return found[0], on, err
}

// recentReservations is how many reservations of a scope or pattern are searched for the last lift.
const recentReservations = 20

// explainMissingReservation returns ErrNotFound. For a scope or pattern it says who has ended the last freeze
// or drain.
func (c *Coordinator) explainMissingReservation(ctx context.Context, p access.Operator, name string) error {
	on := canonicalPattern(name)
	if strings.Contains(on, "/") && p.MayOn(access.Read, on) == nil {
		recent, err := c.cfg.Store.ListReservations(ctx, store.ReservationFilter{On: on, Ended: true, Limit: recentReservations})
		if err != nil {
			return err
		}
		for _, r := range recent {
			if r.Kind != reservation.Units && !r.State.Alive() {
				return fmt.Errorf("reservation %s: %w: nothing was changed, because %v", name, coordinator.ErrNotFound, &reservation.EndedError{Reservation: r})
			}
		}
	}
	return reservationNotFoundError(name)
}

func reservationNotFoundError(name string) error {
	return fmt.Errorf("reservation %s: %w: it does not exist, or you cannot see it", name, coordinator.ErrNotFound)
}

// FindReservation returns a reservation, freeze or drain in its present state, also after its end.
func (c *Coordinator) FindReservation(ctx context.Context, p access.Operator, id string) (none reservation.Reservation, _ error) {
	if err := cmp.Or(checkReadRole(p), input.CheckName("reservation", id)); err != nil {
		return none, err
	}
	found, err := c.cfg.Store.ListReservations(ctx, store.ReservationFilter{ID: id, Ended: true})
	if err != nil {
		return none, err
	}
	if len(found) == 0 || !p.MayOnPart(access.Read, found[0].On) {
		return none, reservationNotFoundError(id)
	}
	return ViewOf(p).Reservation(c.Facts().InEffect(found[0])), nil
}

// canonicalPattern is the one spelling of a scope or pattern.
func canonicalPattern(text string) string {
	if pattern, err := scope.ParsePattern(text); err == nil {
		return pattern.String()
	}
	return text
}

func (c *Coordinator) runReservationCommand(ctx context.Context, p access.Operator, commandID string, sum coordinator.Digests, action decide.Action) (lease.Answer, bool, error) {
	id, err := c.core.IdentifyCommand(p.Principal(), commandID, sum)
	if err != nil {
		return coordinator.RefuseCommand(err)
	}
	a, replayed, err := c.core.Do(ctx, id.WithAction(action))
	if r := a.Reservation; err == nil && !replayed && a.Code == lease.Done && r != nil {
		c.cfg.Log.Info("reservation "+string(r.State), zap.String("id", r.ID), zap.String("on", r.On), zap.Stringer("what", r), zap.String("actor", p.Principal()))
	}
	if a.Reservation != nil && a.Reservation.Kind == reservation.Freeze {
		c.recheckAfterFreeze(ctx, *a.Reservation)
	}
	return a, replayed, err
}

// recheckAfterFreeze is for those who wait for the scopes of a freeze, which its transaction did not lock (FC-40).
func (c *Coordinator) recheckAfterFreeze(ctx context.Context, freeze reservation.Reservation) {
	if !freeze.State.Alive() {
		c.core.RecheckQueues()
		return
	}
	tenant, _, _ := strings.Cut(freeze.On, "/")
	c.core.RecheckDeviceWaiters(ctx, tenant)
}

// ReservationQuery selects reservations. Zero fields select all that are alive.
type ReservationQuery struct {
	Scope  string // a scope or a pattern, with the freezes that cover it
	Tenant string
	Kind   reservation.Kind
	Ended  bool

	Page page.Request `json:"-"` // 1000 rows unless it names a limit; at most 10000
}

// Reservations returns a page of the reservations on scopes that the user reads, in their present
// state. Those that are alive come first, and each part starts with the newest.
func (c *Coordinator) Reservations(ctx context.Context, p access.Operator, q ReservationQuery) (none page.Of[reservation.Reservation], _ error) {
	of, _, err := parseScopeSelection(p, q.Scope, q.Tenant)
	pg, errPage := c.parsePageRequest(page.Named("reservations", q), q.Page)
	if err := cmp.Or(err, input.CheckFilter("kind", q.Kind, reservation.Kinds()), errPage); err != nil {
		return none, err
	}
	facts, view := c.Facts(), ViewOf(p)
	f := store.ReservationFilter{Scopes: of, Kind: q.Kind, Ended: q.Ended, AsOf: facts.Earliest(), After: pg.after, Limit: pg.storeLimit()}
	if q.Ended {
		f.AsOf = pg.asOf
	}
	rows, err := c.cfg.Store.ListReservations(ctx, f)
	if err != nil {
		return none, err
	}
	found, err := pg.buildPage(ctx, rows, f.Cursor, func(ctx context.Context, _ int) (int, error) { return c.cfg.Store.CountReservations(ctx, f) })
	return found.Map(func(r reservation.Reservation) reservation.Reservation { return view.Reservation(facts.InEffect(r)) }), err
}

// adviseReservations names the reservations, freezes and drains of the scope, with the commands
// that use or lift them.
func adviseReservations(x Explanation) []string {
	var out []string
	for _, r := range x.Reservations {
		isPlanned := r.State != reservation.Active
		switch {
		case isPlanned && r.Kind == reservation.Units:
			out = append(out, fmt.Sprintf("Planned: %s. A job uses it with --reservation %s", r, r.ID))
		case isPlanned:
			out = append(out, fmt.Sprintf("Planned: %s.", r))
		case r.Kind == reservation.Units:
			out = append(out, fmt.Sprintf("The scope is %s. To use the reservation: forgeyard run --reservation %s --scope %s -- <command>", r, r.ID, x.Scope))
		case r.Kind == reservation.Freeze:
			out = append(out, fmt.Sprintf("No new lease is granted: the scope is %s. To lift the freeze: forgeyard unfreeze %s --reason \"<why>\"", r, r.ID),
				fmt.Sprintf("To run in spite of the freeze, with an entry in the audit log: forgeyard run --override-freeze \"<why>\" --scope %s -- <command>", x.Scope))
		case r.Kind == reservation.Drain:
			out = append(out, fmt.Sprintf("No new lease is granted: the scope is %s. To lift the drain: forgeyard undrain %s --reason \"<why>\"", r, x.Scope))
		}
	}
	return out
}

// maxNamedDelegations is how many delegations a warning names.
const maxNamedDelegations = 10

// recallForReservation recalls the delegations under the reservation, freeze or drain that a has made. It
// adds a warning to a if nodes may still grant some of these scopes.
func (c *Coordinator) recallForReservation(ctx context.Context, a lease.Answer) lease.Answer {
	before := c.cfg.Engine.History()
	left, err := c.core.RecallAndWait(ctx, a.Reservation.On, "the scope is "+a.Reservation.String())
	if err == nil && c.cfg.Policies.HasDelegated() {
		err = c.cfg.Engine.CheckReadsComplete(ctx, before)
	}
	var warning string
	switch {
	case err != nil:
		c.cfg.Log.Warn("delegations were not recalled", zap.Error(err))
		warning = "delegations were not recalled, so jobs can start on delegated scopes for another minute"
	case len(left) > 0:
		warning = "jobs can start until these nodes hear of it or become uncertain: " + formatDelegations(left)
	default:
		return a
	}
	a.Detail = strings.TrimPrefix(a.Detail+"; "+warning, "; ")
	return a
}

func formatDelegations(all []lease.Lease) string {
	var names []string
	for _, d := range all {
		names = append(names, fmt.Sprintf("%s is delegated to %s", d.Scope, d.Node))
	}
	text := safetext.JoinFirst(names, maxNamedDelegations, ", ")
	if len(all) > maxNamedDelegations {
		text += ": forgeyard leases --holder delegation"
	}
	return text
}

func adviseDelegated(x Explanation) []string {
	h := x.Holder
	return []string{
		fmt.Sprintf("The scope is delegated to node %s since %s. That node grants it to its own jobs, so one of them may be running.", h.Node, formatTime(h.Since)),
		fmt.Sprintf("Any other request recalls the delegation. If the node stays silent, its session expires in %s.", coordinator.RoundForDisplay(h.ExpiresIn)),
		"List its uses: forgeyard audit " + x.Scope.String(),
	}
}
