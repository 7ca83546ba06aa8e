package slowness_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/clock"
)

// column is a place where a user looks in an incident.
type column string

const (
	jobColumn      column = "job's log"
	doctorColumn   column = "doctor"
	healthColumn   column = "nodes --health"
	needsYouColumn column = "Needs you"
	alertsColumn   column = "alerts"
)

var columns = []column{jobColumn, doctorColumn, healthColumn, needsYouColumn, alertsColumn}

const readEvery = 5 * time.Second

// watcher reads one view again and again. Each view has its own, so that one that hangs delays no other.
type watcher struct {
	column column
	// source is the name of a replica, or of Prometheus.
	source string

	mu sync.Mutex
	// sightings has the first sighting of each finding, the oldest first.
	sightings []sighting
	latest    reading
}

type sighting struct {
	finding
	source string
	// at is when the response had arrived.
	at time.Time
}

type reading struct {
	began    time.Time
	findings []finding
	err      error
}

// watchViews reads each view at each replica, because an operator cannot know which one to ask.
func (f *fleet) watchViews() (watchers []*watcher) {
	for _, r := range f.replicas {
		browser := f.signIn(r)
		watchers = append(watchers,
			f.watchView(doctorColumn, r.name, func() ([]finding, error) { return f.readDoctor(r) }),
			f.watchView(healthColumn, r.name, func() ([]finding, error) { return f.readNodeHealth(r) }),
			f.watchView(needsYouColumn, r.name, func() ([]finding, error) { return f.readNeedsYou(browser) }))
	}
	return append(watchers, f.watchView(alertsColumn, "Prometheus", f.readAlerts))
}

func (f *fleet) watchView(c column, source string, read func() ([]finding, error)) *watcher {
	w := &watcher{column: c, source: source}
	var running sync.WaitGroup
	f.t.Cleanup(running.Wait)
	running.Go(func() {
		for f.t.Context().Err() == nil {
			r := reading{began: time.Now()}
			r.findings, r.err = read()
			w.recordReading(r)
			_ = clock.Wait(f.t.Context(), clock.System(), readEvery-time.Since(r.began)) // the loop ends with the context
		}
	})
	return w
}

func (w *watcher) recordReading(r reading) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.latest = r
	for _, found := range r.findings {
		isKnown := slices.ContainsFunc(w.sightings, func(s sighting) bool { return s.part == found.part && s.label == found.label })
		if !isKnown {
			w.sightings = append(w.sightings, sighting{finding: found, source: w.source, at: time.Now()})
		}
	}
}

func (w *watcher) listSightings() []sighting {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.sightings)
}

func (w *watcher) forgetSightings() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sightings = nil
}

func (w *watcher) getLatestReading() reading {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latest
}

// checkClear returns nil if the view was read after that time, and shows nothing but history.
func (w *watcher) checkClear(since time.Time) error {
	latest := w.getLatestReading()
	if latest.began.Before(since) {
		return errors.New("it does not respond")
	}
	for _, found := range latest.findings {
		if !found.isHistory {
			return fmt.Errorf("it shows %s: %s %s", found.part, found.label, found.evidence)
		}
	}
	return latest.err
}

// awaitClearViews waits until all views are clear at once. After the timeout it returns those that are not.
func awaitClearViews(watchers []*watcher, timeout time.Duration) map[*watcher]error {
	since := time.Now()
	unclear := map[*watcher]error{}
	poll.Until(timeout, time.Second, func() bool {
		clear(unclear)
		for _, w := range watchers {
			if err := w.checkClear(since); err != nil {
				unclear[w] = err
			}
		}
		return len(unclear) == 0
	})
	return unclear
}
