package route

import (
	"errors"
	"fmt"
	"slices"
)

// The formats of reports.
const (
	GraphQL = "graphql"
	GitPush = "git-push"
	Batch   = "batch"
)

// Report says that the body of a 2xx response tells what was done, in a format that package protocol
// reads. The zero value: the status tells it.
type Report struct {
	Format string `config:"format"` // format of the body; one of: graphql, git-push, batch
	// GraphQL errors of this provider, each by its type, its extensions.code or the beginning of
	// its message. Any other error of a mutation leaves the outcome unknown.
	Rejected []string `config:"rejected"`  // GraphQL errors which mean that the mutation has failed. An entry matches the `type` of an error, its `extensions.code`, or the beginning of its message
	NotBegun []string `config:"not_begun"` // GraphQL errors which mean that the mutation has not begun. Entries match as in `rejected`
}

func (r Report) check(kind Kind) error {
	switch {
	case r.Format != GraphQL && len(r.Rejected)+len(r.NotBegun) > 0:
		return fmt.Errorf("format %q: must be graphql, because rejected and not_begun name its errors", r.Format)
	case r.Format == "":
		return nil
	case r.Format != GraphQL && r.Format != GitPush && r.Format != Batch:
		return fmt.Errorf("format %q: must be graphql, git-push or batch", r.Format)
	case kind == Read:
		return errors.New("format: a read has no report")
	case slices.Contains(r.Rejected, "") || slices.Contains(r.NotBegun, ""):
		return errors.New("rejected and not_begun: must not have an empty entry, which every error would match")
	}
	return nil
}
