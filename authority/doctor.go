package authority

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/fleet/notify"
	"github.com/forgeyard/concurrency/authority/internal/monitor/doctor"
	"github.com/forgeyard/concurrency/authority/internal/monitor/webhook"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// DoctorConfig says from when on the health checks report something.
type DoctorConfig = doctor.Limits

func validateDoctor(c DoctorConfig, p *conffile.Problems) {
	checkAtLeast(p, "doctor.long_wait", c.LongWait, time.Second)
	checkAtLeast(p, "doctor.queue_window", c.QueueWindow, time.Second)
	checkAtLeast(p, "doctor.unused_reservation", c.UnusedReservation, time.Second)
	checkAtLeast(p, "doctor.certificate", c.Certificate, time.Second)
	checkAtLeast(p, "doctor.slow_store", c.SlowStore, time.Millisecond)
	checkAtLeast(p, "doctor.long_transaction", c.LongTransaction, time.Second)
	for _, id := range c.Ignore {
		if !slices.Contains(doctor.IDs(), id) {
			p.Addf("doctor.ignore", "%q: must be one of %s", id, strings.Join(doctor.IDs(), ", "))
		}
	}
}

// newDoctor also gives the doctor to the ops port.
func (a *Authority) newDoctor(core *coordinator.Core, f *notify.Notifier, webhooks *webhook.Sender) *doctor.Doctor {
	cfg := doctor.Config{Core: core, Timing: a.cfg.Timing, Limits: a.cfg.Doctor, Echo: f.Echo, Webhooks: webhooks.ReadHealth, Log: a.log.Named("doctor")}
	cfg.Failover = doctor.FailoverSettings{Lossless: a.cfg.Store.Failover == losslessFailover}
	cfg.Certificates = a.listCertificates
	d := doctor.New(cfg)
	a.state.doctor.Store(d)
	return d
}

func (a *Authority) listCertificates() []doctor.Certificate {
	var list []doctor.Certificate
	for _, cert := range a.certs.ListStatic() {
		list = append(list, doctor.Certificate{
			Field:        cert.Field,
			ExpiresAt:    cert.ExpiresAt,
			Command:      cert.Command,
			IsReloadable: cert.IsReloadable,
		})
	}
	return list
}

// withHealthCheckRoutes adds the routes of the health checks to those of the ops port.
func (a *Authority) withHealthCheckRoutes(ops http.Handler) http.Handler {
	checks := func(w http.ResponseWriter, r *http.Request) {
		if d := a.state.doctor.Load(); d != nil {
			d.ServeHTTP(w, r)
			return
		}
		http.Error(w, "the checks have not run: the store is not open yet", http.StatusServiceUnavailable)
	}
	mux := http.NewServeMux()
	mux.Handle("/", ops)
	mux.HandleFunc("GET "+doctor.OpsPath, checks)
	mux.HandleFunc("GET "+doctor.OpsPath+"/", checks)
	return mux
}
