package picture

import (
	"html/template"
	"slices"
	"time"
)

const day = 24 * time.Hour

// Window is the time that the pictures of one table or list share.
type Window struct {
	From, To time.Time
	Now      time.Time
}

// Before returns a window that ends now. It is the shortest of a few round lengths that shows
// since, or the longest of them.
func Before(now, since time.Time) Window {
	length := 30 * day
	for _, l := range []time.Duration{2 * time.Minute, 10 * time.Minute, 30 * time.Minute, 90 * time.Minute, 4 * time.Hour, 12 * time.Hour, day, 3 * day, 7 * day} {
		if now.Sub(since) <= l*9/10 {
			length = l
			break
		}
	}
	return Last(now, length)
}

// Last returns the window of that length which ends now.
func Last(now time.Time, length time.Duration) Window {
	return Window{From: now.Add(-length), To: now, Now: now}
}

// Around returns a window that shows at and all times, with a margin. Its dashed line is at at.
func Around(at time.Time, times []time.Time) Window {
	times = append(slices.Clip(times), at.Add(-time.Minute), at.Add(time.Minute))
	from, to := slices.MinFunc(times, time.Time.Compare), slices.MaxFunc(times, time.Time.Compare)
	margin := to.Sub(from) / 20
	return Window{From: from.Add(-margin), To: to.Add(margin), Now: at}
}

// X returns the position of t in percent, within the window.
func (w Window) X(t time.Time) float64 {
	return min(max(100*t.Sub(w.From).Seconds()/w.To.Sub(w.From).Seconds(), 0), 100)
}

// Shows reports whether any time between from and to is in the window.
func (w Window) Shows(from, to time.Time) bool { return !to.Before(w.From) && !from.After(w.To) }

// gridStep is the time between two lines of the grid.
func (w Window) gridStep() time.Duration {
	const most = 7
	for _, s := range []time.Duration{time.Minute, 2 * time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour, 3 * time.Hour, 6 * time.Hour, day} {
		if w.To.Sub(w.From) <= most*s {
			return s
		}
	}
	return 7 * day
}

func (w Window) gridTimes() (out []time.Time) {
	step := w.gridStep()
	for t := w.From.UTC().Add(step - 1).Truncate(step); t.Before(w.To); t = t.Add(step) {
		out = append(out, t)
	}
	return out
}

// Lane returns a picture with the grid of the window.
func (w Window) Lane(height int) *Canvas {
	c := New(height)
	for _, t := range w.gridTimes() {
		c.Rule("grid", w.X(t))
	}
	if w.Now.After(w.From) && w.Now.Before(w.To) {
		c.Rule("now", w.X(w.Now))
	}
	return c
}

// Axis returns the labels of the grid. It leaves out those that would be cut or cover "now".
func (w Window) Axis() template.HTML {
	c := New(20)
	for _, t := range w.gridTimes() {
		switch x := w.X(t); {
		case w.gridStep() >= day && x < 88:
			c.Text(x+0.5, 4, "start", t.Format("Mon 2"))
		case w.gridStep() < day && x > 5 && x < 87:
			c.Text(x, 4, "middle", t.Format("15:04"))
		}
	}
	if w.Now.Equal(w.To) {
		c.Text(100, 4, "end", "now")
	}
	return c.HTML()
}
