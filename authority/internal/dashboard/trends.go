package dashboard

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/words"
	"github.com/forgeyard/concurrency/authority/internal/monitor/trends"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// trendFigures are figures as a page shows them.
type trendFigures struct {
	Grants, Waits, FailedResets, FailedJobs int
	Waited, Held, Blocked                   totalTime
}

func newTrendFigures(f store.TrendFigures) trendFigures {
	return trendFigures{
		Grants:       int(f.Grants),
		Waits:        int(f.Waits),
		FailedResets: int(f.FailedResets),
		FailedJobs:   int(f.FailedJobs),
		Waited:       totalTime(f.WaitedMillis),
		Held:         totalTime(f.HeldMillis),
		Blocked:      totalTime(f.BlockedMillis),
	}
}

// MeanWait returns the mean wait of the jobs that waited.
func (f trendFigures) MeanWait() totalTime { return f.Waited / totalTime(max(f.Waits, 1)) }

// totalTime is a sum of times in milliseconds. A time.Duration cannot hold a month of 10,000 leases.
type totalTime int64

// String prints long times in hours, because "40 days" reads oddly for the sum of a week.
func (t totalTime) String() string {
	const hour = totalTime(time.Hour / time.Millisecond)
	switch {
	case t == 0:
		return "0"
	case t >= 48*hour:
		return words.Number(int(t/hour)) + " h"
	}
	return words.Span(time.Duration(t) * time.Millisecond)
}

func (t totalTime) toSeconds() float64 { return float64(t) / 1000 }

// trendPeriod is what both pages of trends say about their time.
type trendPeriod struct {
	trends.Report
	Choice filterSelect
}

func (r *request) readPeriod() trends.Period {
	return cmp.Or(trends.Period(r.Value("period")), trends.Week)
}

func (r *request) readTrendQuery() operator.TrendQuery {
	return operator.TrendQuery{Period: r.readPeriod(), CatchUp: r.wantsExport()}
}

func newTrendPeriod(r *request, report trends.Report) trendPeriod {
	choice := r.newFilterSelect("Period", "period", trends.Day, trends.Week, trends.Month)
	choice.Chosen = string(r.readPeriod())
	return trendPeriod{Report: report, Choice: choice}
}

// IsBehind reports whether the latest figures may be too low.
func (p trendPeriod) IsBehind() bool { return p.CompleteUntil.Before(p.Until) }

// toExportView refuses a CSV file whose figures may be too low. Unlike JSON it has no place to say so, and a sum over a
// column would not show it.
func (p trendPeriod) toExportView(r *request, e export) view {
	if !p.IsBehind() || r.Value("as") != "csv" {
		return e.toView(r)
	}
	r.out.Header().Set("Retry-After", "60")
	text := fmt.Sprintf("the history is added up only until %s, so later figures would be too low. Try again in a few minutes. "+
		"The page and the JSON export have the figures so far", timetext.Format(p.CompleteUntil))
	return messageView(http.StatusServiceUnavailable, "This export would be incomplete.", text)
}

func (p trendPeriod) describeForExport() map[string]any {
	return map[string]any{"period": p.Choice.Chosen, "from": p.From, "until": p.Until, "complete_until": p.CompleteUntil}
}

type trendsData struct {
	Period trendPeriod
	Unit   string // of a bucket
	Total  trendFigures
	Rows   []trendRow // those with any figure, the newest first
	Charts []barChart
}

type trendRow struct {
	Label string
	Tick  string // the short label for the time axis
	trendFigures
}

// hasFigures reports whether the row of the table would show anything.
func (r trendRow) hasFigures() bool { return r.Grants > 0 || r.Waited+r.Held+r.Blocked > 0 }

// barChart has one bar for each bucket. Its lengths are in percent, so it needs no script and no style.
type barChart struct {
	Title, Class string
	Total, Peak  totalTime
	Top, Middle  totalTime // the labels of the value axis
	Ticks        []chartTick
	Bars         []chartBar
}

// chartTick is a label of the time axis.
type chartTick struct{ X, Label string }

type chartBar struct {
	X, Y, Width, Height string
	Label               string
	Value               totalTime
}

func (d *Dashboard) showTrendsPage(r *request) (view, error) {
	report, err := d.Operator.ScopeTrends(r.Context(), r.User, r.readScopePattern(), r.readTrendQuery())
	if err != nil {
		return view{}, err
	}
	data := trendsData{Period: newTrendPeriod(r, report), Unit: "day"}
	if r.wantsExport() {
		return data.Period.toExportView(r, newTrendsExport(data.Period)), nil
	}
	layout, tickLayout := "Mon 2 Jan", "2 Jan"
	if r.readPeriod() == trends.Week {
		tickLayout = "Mon"
	}
	if r.readPeriod() == trends.Day {
		data.Unit = "hour"
		layout = "Mon 15:04"
		tickLayout = "15:04"
	}
	var total store.TrendFigures
	for _, b := range report.Buckets {
		total = total.Plus(b.TrendFigures)
		data.Rows = append(data.Rows, trendRow{Label: b.Start.Format(layout), Tick: b.Start.Format(tickLayout), trendFigures: newTrendFigures(b.TrendFigures)})
	}
	data.Total = newTrendFigures(total)
	data.Charts = []barChart{
		newBarChart("Waiting time", "wait", data.Rows, func(r trendRow) totalTime { return r.Waited }),
		newBarChart("Holding time", "held", data.Rows, func(r trendRow) totalTime { return r.Held }),
		newBarChart("Blocked time", "bad", data.Rows, func(r trendRow) totalTime { return r.Blocked }),
	}
	data.Rows = filterRows(data.Rows, trendRow.hasFigures)
	slices.Reverse(data.Rows)
	return view{Template: "trends", Nav: "scopes", Data: data}, nil
}

func newBarChart(title, class string, rows []trendRow, valueOf func(trendRow) totalTime) barChart {
	const (
		gap       = 0.2 // of the room of a bar
		minHeight = 0.015
	)
	chart := barChart{Title: title, Class: class, Ticks: buildChartTicks(rows)}
	for _, row := range rows {
		chart.Total += valueOf(row)
		chart.Peak = max(chart.Peak, valueOf(row))
	}
	chart.Middle = roundUpForScale((chart.Peak + 1) / 2)
	chart.Top = 2 * chart.Middle
	room := 1 / float64(len(rows))
	for i, row := range rows {
		value := valueOf(row)
		if value == 0 {
			continue
		}
		height := max(float64(value)/float64(chart.Top), minHeight)
		chart.Bars = append(chart.Bars, chartBar{
			X:      formatSVGLength((float64(i) + gap/2) * room),
			Width:  formatSVGLength((1 - gap) * room),
			Y:      formatSVGLength(1 - height),
			Height: formatSVGLength(height),
			Label:  row.Label,
			Value:  value,
		})
	}
	return chart
}

// buildChartTicks labels the last bar, and as many before it as fit on a phone.
func buildChartTicks(rows []trendRow) (ticks []chartTick) {
	const minTicks = 4
	step := max(len(rows)/minTicks, 1)
	for i := (len(rows) - 1) % step; i < len(rows); i += step {
		middle := (float64(i) + 0.5) / float64(len(rows))
		ticks = append(ticks, chartTick{X: formatSVGLength(middle), Label: rows[i].Tick})
	}
	return ticks
}

// roundUpForScale returns the shortest round time that is at least t. Its double is round too.
func roundUpForScale(t totalTime) totalTime {
	const (
		second totalTime = 1000
		minute totalTime = 60 * 1000
		hour   totalTime = 3600 * 1000
	)
	for _, unit := range []totalTime{second, minute} {
		for _, n := range []totalTime{1, 2, 5, 10, 15, 30} {
			if n*unit >= t {
				return n * unit
			}
		}
	}
	for unit := hour; ; unit *= 10 {
		for _, n := range []totalTime{1, 2, 3, 5} {
			if n*unit >= t {
				return n * unit
			}
		}
	}
}

func formatSVGLength(share float64) string { return fmt.Sprintf("%.2f%%", 100*share) }

func newTrendsExport(p trendPeriod) export {
	e := export{
		Name:    "trends",
		About:   p.describeForExport(),
		Columns: []string{"start", "grants", "waits", "waiting_seconds", "holding_seconds", "blocked_seconds"},
	}
	for _, b := range p.Buckets {
		f := newTrendFigures(b.TrendFigures)
		e.Rows = append(e.Rows, []any{b.Start.Format(time.RFC3339), f.Grants, f.Waits, f.Waited.toSeconds(), f.Held.toSeconds(), f.Blocked.toSeconds()})
	}
	return e
}

type deviceTrendsData struct {
	Period trendPeriod
	All    labelRow
	Rows   []labelRow
	Pager  pager
}

// labelRow is the figures of the devices that have one label.
type labelRow struct {
	Label       string // name=value; empty: all devices
	Devices     int
	Utilisation float64 // the share of the period for which they were held
	trendFigures
}

func newLabelRow(t operator.LabelTrend, report trends.Report) labelRow {
	row := labelRow{Devices: t.Devices, trendFigures: newTrendFigures(t.TrendFigures)}
	if t.Name != "" {
		row.Label = t.Name + "=" + t.Value
	}
	if t.Devices > 0 {
		row.Utilisation = row.Held.toSeconds() / report.Until.Sub(report.From).Seconds() / float64(t.Devices)
	}
	return row
}

// Percent returns the utilisation as text.
func (r labelRow) Percent() string { return fmt.Sprintf("%.0f%%", 100*r.Utilisation) }

// BarWidth returns the utilisation as a length. A device with several holders can exceed 100%.
func (r labelRow) BarWidth() string { return formatSVGLength(min(r.Utilisation, 1)) }

func (d *Dashboard) showDeviceTrendsPage(r *request) (view, error) {
	q, err := r.parseSearch()
	if err != nil {
		return view{}, err
	}
	report, labels, err := d.Operator.DeviceTrends(r.Context(), r.User, r.readTrendQuery())
	if err != nil {
		return view{}, err
	}
	data := deviceTrendsData{Period: newTrendPeriod(r, report), All: newLabelRow(labels[0], report)}
	for _, label := range labels[1:] {
		row := newLabelRow(label, report)
		if q.matchesAny(row.Label) {
			data.Rows = append(data.Rows, row)
		}
	}
	if r.wantsExport() {
		return data.Period.toExportView(r, newDeviceTrendsExport(data)), nil
	}
	data.Rows, data.Pager = r.paginateRows(data.Rows)
	return view{Template: "device-trends", Nav: "devices", Data: data}, nil
}

func newDeviceTrendsExport(data deviceTrendsData) export {
	e := export{
		Name:    "labels",
		About:   data.Period.describeForExport(),
		Columns: []string{"label", "devices", "utilisation", "grants", "waits", "waiting_seconds", "holding_seconds", "blocked_seconds", "failed_resets", "failed_jobs"},
	}
	for _, r := range data.Rows {
		e.Rows = append(e.Rows, []any{r.Label, r.Devices, r.Utilisation, r.Grants, r.Waits, r.Waited.toSeconds(), r.Held.toSeconds(), r.Blocked.toSeconds(), r.FailedResets, r.FailedJobs})
	}
	return e
}
