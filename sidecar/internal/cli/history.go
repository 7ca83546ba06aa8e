package cli

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// HintTimeout ends a read that only adds to a list, such as its total. In a long history it can take many
// seconds.
const HintTimeout = time.Second

// incompleteNotice ends the output of a list that has failed halfway. It is neither JSON nor YAML, so a
// script that ignores the exit code still fails.
const incompleteNotice = "\nERROR - this list is incomplete"

// PrintHistory prints a list whose request has the field skip_total, and waits for the total only if the
// output has it. Without a limit it prints page by page, and calls table for each, unless that is for a
// terminal. It returns the first rows of the list.
func PrintHistory[Q proto.Message, R Page](ctx context.Context, a *App, p Pages, request Q, call ListCall[Q, R], table func(*show.Grid, R)) (R, error) {
	isTable := a.Output == TableFormat
	fitsToTerminal := isTable && a.WritesToTerminal()
	if p.Limit == 0 && !fitsToTerminal {
		return streamPages(ctx, a, p, request, call, table)
	}
	setProtoField(request, "skip_total", isTable)
	list, err := ReadPages(ctx, p, request, call)
	if err != nil {
		return list, err
	}
	err = a.Print(list, func(g *show.Grid) { table(g, list) })
	if err != nil {
		return list, err
	}
	isTruncated := list.GetNextPageToken() != ""
	if isTruncated && list.GetTotal() == 0 {
		addTotal(ctx, list, request, call)
	}
	a.sayMissingRows(p, list)
	return list, nil
}

// WritesToTerminal reports whether a user reads the output on a terminal.
func (a *App) WritesToTerminal() bool { return show.NewGrid(a.Out).IsTerminal() }

// addTotal gives a list its total, if the authority counts it in time.
func addTotal[Q proto.Message, R Page](ctx context.Context, list R, request Q, call ListCall[Q, R]) {
	ctx, cancel := context.WithTimeout(ctx, HintTimeout)
	defer cancel()
	setProtoField(request, "skip_total", false)
	setProtoField(request, "limit", int32(1))
	counted, err := call(ctx, request)
	if err != nil {
		return
	}
	rowsOf(counted).Truncate(0)
	setProtoField(counted, "next_page_token", list.GetNextPageToken())
	proto.Merge(list, counted)
}

// streamPages prints each page before it asks for the next one, and returns the first.
func streamPages[Q proto.Message, R Page](ctx context.Context, a *App, p Pages, request Q, call ListCall[Q, R], table func(*show.Grid, R)) (first R, _ error) {
	var out pageWriter[R] = &tableWriter[R]{out: a.Out, table: table}
	needsCount := false
	if a.Output != TableFormat {
		out = &documentWriter[R]{app: a}
		// Otherwise the total is the number of rows that were printed.
		needsCount = p.Token != "" || isTotalBeforeRows(a.Output, first)
	}
	setProtoField(request, "skip_total", !needsCount)
	rows := 0
	err := visitPages(ctx, p, request, call, func(page R) error {
		setProtoField(request, "skip_total", true)
		if rows == 0 {
			first = page
		}
		rows += rowsOf(page).Len()
		if !needsCount {
			setProtoField(first, "total", int32(rows))
		}
		return out.writePage(page)
	})
	if err == nil {
		return first, out.writeEnd(first)
	}
	if rows > 0 {
		fmt.Fprintln(a.Out, incompleteNotice)
		a.Say("the list has failed after %s rows, so its output is incomplete; run the command again", formatThousands(rows))
	}
	return first, err
}
