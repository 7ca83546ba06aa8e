package dashboard

import (
	"io"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// The export of ended leases reads them in pages, and keeps them in memory.
const (
	maxEndedCSVRows  = 10_000
	endedCSVPageRows = 500
)

// MaxCSVRows returns how many ended leases an export has at most.
func (leasesData) MaxCSVRows() int { return maxEndedCSVRows }

// exportEndedLeases returns the newest ended leases that match the filter, as CSV. The first columns are
// those of the export of held leases, but the epoch is in full.
func (d *Dashboard) exportEndedLeases(r *request) (view, error) {
	records := [][]string{{
		"state", "scope", "holder", "node", "epoch", "since", "waiting", "by", "link",
		"ended", "end_reason", "result", "exit_code", "waited_seconds", "sent_writes", "rejected_writes",
	}}
	q := r.endedLeasesQuery()
	q.Page.Token = ""
	q.Page.Limit = endedCSVPageRows
	for range maxEndedCSVRows / endedCSVPageRows {
		found, err := d.Operator.Leases(r.Context(), r.Person, q)
		if err != nil {
			return view{}, err
		}
		for _, row := range found.Rows {
			records = append(records, formatEndedRecord(row.Lease))
		}
		if found.Next == "" {
			break
		}
		q.Page.Token = found.Next
	}
	write := func(w io.Writer) error { return writeEscapedCSV(w, records) }
	return view{File: &file{Type: "text/csv; charset=utf-8", Name: "ended-leases.csv", Write: write}}, nil
}

func formatEndedRecord(l lease.Lease) []string {
	record := []string{
		stateEnded, l.Scope.String(), l.Holder.String(), l.Node, l.Epoch.String(), l.AcquiredAt.UTC().Format(time.RFC3339), "",
		l.Origin.By, l.Origin.Link, l.EndedAt.UTC().Format(time.RFC3339), string(l.EndReason),
	}
	return append(record, formatJobCells(l)...)
}

// formatJobCells returns the last five cells of a record. A number that is unknown stays empty, so that
// no sum takes it for 0.
func formatJobCells(l lease.Lease) []string {
	if !l.HasJob() {
		return make([]string, 5)
	}
	result := l.JobResult()
	status := lease.JobResult{Status: result.Status}.String()
	exitCode, sent := "", ""
	if result.ExitCode != 0 {
		exitCode = strconv.Itoa(result.ExitCode)
	}
	if l.SentWrites().Known {
		sent = l.SentWrites().String()
	}
	waited := strconv.FormatFloat(l.Waited().Seconds(), 'f', 3, 64)
	return []string{status, exitCode, waited, sent, strconv.FormatUint(l.RejectedWrites(), 10)}
}
