package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// maxPageSize is the most rows that an authority returns at once.
const maxPageSize = 10000

// Pages are the flags of a command that prints a list.
type Pages struct {
	Limit int32  // rows to print; 0: all
	Token string // where to start; empty: at the first row

	// IsNewest is true if the command has set Limit itself, to show only the newest rows of a history.
	IsNewest bool

	// SizeField names the field of the request that limits a page, if that is not "limit".
	SizeField protoreflect.Name
}

// Flags adds --limit and --page-token. rows names the rows in the plural. The present value
// of Limit is the default.
func (p *Pages) Flags(cmd *cobra.Command, rows string) {
	help := "maximum number of " + rows + " (0: all)"
	if p.Limit > 0 {
		help = fmt.Sprintf("maximum number of %s (%d without this flag; 0: all)", rows, p.Limit)
	}
	cmd.Flags().Int32Var(&p.Limit, "limit", p.Limit, help)
	cmd.Flags().Lookup("limit").DefValue = "0" // the help names the default itself
	cmd.Flags().StringVar(&p.Token, "page-token", "", "continue a list that --limit has truncated")
}

// Page is the response of a list call. Its rows are its field number 1.
type Page interface {
	proto.Message
	GetNextPageToken() string
	GetTotal() int32
}

// ListCall is a list method of a gRPC client.
type ListCall[Q proto.Message, R Page] func(context.Context, Q, ...grpc.CallOption) (R, error)

// ReadPages reads pages until it has p.Limit rows or the list ends, and returns them as one
// response, with the total and the token of the last page.
func ReadPages[Q proto.Message, R Page](ctx context.Context, p Pages, request Q, call ListCall[Q, R]) (all R, err error) {
	isFirst := true
	err = visitPages(ctx, p, request, call, func(page R) error {
		if isFirst {
			all = page
			isFirst = false
			return nil
		}
		proto.Merge(all, page)
		setProtoField(all, "total", page.GetTotal())
		setProtoField(all, "next_page_token", page.GetNextPageToken())
		return nil
	})
	return all, err
}

// visitPages passes pages to visit until they had p.Limit rows, or the list ends.
func visitPages[Q proto.Message, R Page](ctx context.Context, p Pages, request Q, call ListCall[Q, R], visit func(R) error) error {
	if p.Limit < 0 {
		return &ExitError{Code: ExitUsage, Text: fmt.Sprintf("--limit %d: must be 0 for all rows, or more", p.Limit)}
	}
	if p.SizeField == "" {
		p.SizeField = "limit"
	}
	for token, read := p.Token, 0; ; {
		size := int32(maxPageSize)
		if p.Limit > 0 {
			size = min(size, p.Limit-int32(read))
		}
		setProtoField(request, p.SizeField, size)
		setProtoField(request, "page_token", token)
		page, err := call(ctx, request)
		if err != nil {
			return err
		}
		read += rowsOf(page).Len()
		token = page.GetNextPageToken()
		if err := visit(page); err != nil {
			return err
		}
		if token == "" || p.Limit > 0 && read >= int(p.Limit) {
			return nil
		}
	}
}

// PrintList prints what ReadPages has returned, and says on standard error when rows are missing.
func (a *App) PrintList(p Pages, list Page, rows func(*show.Grid)) error {
	err := a.Print(list, rows)
	if err == nil {
		a.sayMissingRows(p, list)
	}
	return err
}

func (a *App) sayMissingRows(p Pages, list Page) {
	read := rowsOf(list).Len()
	total := int(list.GetTotal())
	counts := formatThousands(read)
	if total > 0 {
		counts += " of " + formatThousands(total)
	}
	if p.IsNewest {
		counts = "the newest " + counts
	} else if total == 0 {
		counts = "only " + counts
	}
	switch {
	case list.GetNextPageToken() != "":
		a.Say("%s; --limit 0 prints all, and --page-token %s the next ones", counts, list.GetNextPageToken())
	case p.Token == "" && read == int(p.Limit) && read < total: // the list of a sidecar has no pages
		a.Say("%s; --limit 0 prints all", counts)
	}
}

// Empty reports whether a list has no rows.
func Empty(list Page) bool { return rowsOf(list).Len() == 0 }

func rowsOf(page Page) protoreflect.List { return page.ProtoReflect().Mutable(rowsField(page)).List() }

func rowsField(page Page) protoreflect.FieldDescriptor {
	return page.ProtoReflect().Descriptor().Fields().ByNumber(1)
}

func setProtoField(m proto.Message, field protoreflect.Name, value any) {
	r := m.ProtoReflect()
	r.Set(r.Descriptor().Fields().ByName(field), protoreflect.ValueOf(value))
}

// formatThousands writes a count with commas between groups of three digits.
func formatThousands(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", formatThousands(n/1000), n%1000)
}
