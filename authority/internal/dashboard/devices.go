package dashboard

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/words"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

type devicesData struct {
	Rows      []operator.Device
	Pager     pager
	All, Free int
}

func (d *Dashboard) showDevicesPage(r *request) (view, error) {
	q, err := r.parseSearch()
	if err != nil {
		return view{}, err
	}
	all, err := d.Operator.Devices(r.Context(), r.User, operator.DeviceQuery{})
	if err != nil {
		return view{}, err
	}
	data := devicesData{All: all.Total, Free: len(filterRows(all.Rows, func(d operator.Device) bool { return d.State == operator.StatusFree }))}
	data.Rows, data.Pager = r.paginateRows(filterRows(all.Rows, func(d operator.Device) bool {
		texts := slices.Concat(d.Nodes, []string{d.Scope.String(), string(d.Labels), string(d.State)})
		for _, l := range d.Leases {
			texts = append(texts, l.Holder.String(), l.Node)
		}
		for _, place := range slices.Concat(d.ByName.First, d.ByLabel.First) {
			texts = append(texts, place.Waiter.Holder.String())
		}
		return q.matchesAny(texts...)
	}))
	return view{Template: "devices", Nav: "devices", Shape: "devices", Data: data}, nil
}

// HasDevices reports whether the menu leads to the page of devices.
func (r *request) HasDevices() bool { return r.d.Operator.HasDevices(r.User) }

// IsDeviceQueue reports whether requests for any device wait here.
func (s *scopeData) IsDeviceQueue() bool { return device.IsQueue(s.Scope) }

// WaitingByLabel returns how many requests wait for the labels of the scope.
func (s *scopeData) WaitingByLabel() int {
	if s.Device == nil {
		return 0
	}
	return s.Device.ByLabel.Count
}

// Waiting returns how many requests wait for the scope, by its name or by its labels.
func (s *scopeData) Waiting() int { return s.Record.Queued + s.WaitingByLabel() }

type drainData struct {
	*scopeData
	Preview *operator.Preview
}

// IsDevice reports whether jobs can get the scope by its labels, and resets apply to it.
func (d drainData) IsDevice() bool { return d.Scope.Kind() == scope.Device }

func (d *Dashboard) showDrainForm(r *request) (view, error) {
	s, err := d.loadScopeData(r, r.Value("s"))
	if err != nil {
		return view{}, err
	}
	want := r.parseDrainForm()
	want.Why = cmp.Or(want.Why, "drained") // the preview does not wait for a reason
	forecast, err := d.forecastReservation(r, want)
	data := drainData{scopeData: s}
	data.Preview, err = r.toPreview(forecast, err)
	return view{Template: "drain", Nav: "devices", Data: data}, err
}

func (r *request) parseDrainForm() operator.ReservationRequest {
	cause := cmp.Or(reservation.Cause(r.Value("cause")), reservation.Maintenance)
	return operator.ReservationRequest{CommandID: r.Value("command"), Kind: reservation.Drain, On: r.Value("s"), Cause: cause, Why: r.Value("reason")}
}

func (d *Dashboard) submitDrain(r *request) (view, error) {
	a, replayed, err := d.Operator.CreateReservation(r.Context(), r.User, r.parseDrainForm())
	if earlier, isDrained := a.FindEarlierDrain(); isDrained {
		text := fmt.Sprintf("%s was drained already by %s %s. To change the reason, undrain it first",
			r.Value("s"), actorDisplayName(earlier.Owner), r.describeDecision(earlier.From, earlier.Why))
		return messageView(http.StatusConflict, "Nothing was changed.", text), nil
	}
	v, err := r.showReservationResult(a, replayed, err)
	if v.Redirect != "" {
		v.Redirect = scopePageURL(r.Value("s"))
	}
	return v, err
}

// describeDecision returns the time and the reason of a stored decision, as in "at 03:12:43 UTC: “new cable”".
func (r *request) describeDecision(at time.Time, reason string) string {
	return fmt.Sprintf("at %s UTC: “%s”", words.Second(at, r.d.Operator.StoreNow()), r.Hide(reason))
}

// Causes returns the choices of the form.
func (drainData) Causes() []reservation.Cause {
	return []reservation.Cause{reservation.Maintenance, reservation.Unhealthy, reservation.Retired, reservation.OtherCause}
}

// Drain returns the drain that is in force on the scope, or nil.
func (s *scopeData) Drain() *reservation.Reservation { return s.InForce(reservation.Drain) }
