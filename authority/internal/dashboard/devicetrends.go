package dashboard

import (
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/trends"
)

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
	report, labels, err := d.Operator.DeviceTrends(r.Context(), r.Person, r.readPeriod())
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
		return newDeviceTrendsExport(data).toView(r), nil
	}
	data.Rows, data.Pager = paginateRows(r, data.Rows)
	return view{Template: "device-trends", Nav: "devices", Data: data}, nil
}

func newDeviceTrendsExport(data deviceTrendsData) export {
	e := export{
		Name: "labels", About: data.Period.describeForExport(),
		Columns: []string{"label", "devices", "utilisation", "grants", "waits", "waiting_seconds", "holding_seconds", "blocked_seconds", "failed_resets"},
	}
	for _, r := range data.Rows {
		e.Rows = append(e.Rows, []any{r.Label, r.Devices, r.Utilisation, r.Grants, r.Waits, r.Waited.toSeconds(), r.Held.toSeconds(), r.Blocked.toSeconds(), r.FailedResets})
	}
	return e
}
