package dashboard

import (
	"cmp"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/reservation"
)

type drainData struct {
	*scopeData
	Preview *operator.Forecast
}

func (d *Dashboard) showDrainForm(r *request) (view, error) {
	s, err := d.loadScopeData(r, r.Value("s"))
	if err != nil {
		return view{}, err
	}
	want := r.parseDrainForm()
	want.Why = cmp.Or(want.Why, "drained") // the preview does not wait for a reason
	forecast, err := d.Operator.ForecastReservation(r.Context(), r.Person, want)
	data := drainData{scopeData: s}
	data.Preview, err = toPreview(r, forecast, err)
	return view{Template: "drain", Nav: "devices", Data: data}, err
}

func (r *request) parseDrainForm() operator.Promise {
	cause := cmp.Or(reservation.Cause(r.Value("cause")), reservation.Maintenance)
	return operator.Promise{CommandID: r.Value("command"), Kind: reservation.Drain, On: r.Value("s"), Cause: cause, Why: r.Value("reason")}
}

func (d *Dashboard) submitDrain(r *request) (view, error) {
	v, err := r.showReservationResult(d.Operator.CreateReservation(r.Context(), r.Person, r.parseDrainForm()))
	if v.Redirect != "" {
		v.Redirect = scopePageURL(r.Value("s"))
	}
	return v, err
}

// Causes returns the choices of the form.
func (drainData) Causes() []reservation.Cause {
	return []reservation.Cause{reservation.Maintenance, reservation.Unhealthy, reservation.Retired, reservation.OtherCause}
}

// Drain returns the drain that is in force on the scope, or nil.
func (s *scopeData) Drain() *reservation.Reservation {
	for i, p := range s.Promises {
		if p.Kind == reservation.Drain && p.State == reservation.Active {
			return &s.Promises[i]
		}
	}
	return nil
}
