package page

import (
	"context"
	"errors"
	"time"
)

// Count says how much work the total of a list is worth.
type Count int

// The ways to count.
const (
	CountAll     Count = iota // the total is exact
	CountNone                 // the total is 0
	CountBriefly              // counting stops above MaxBriefTotal rows, or after briefCountTimeout
)

// MaxBriefTotal is the highest total that CountBriefly gives.
const MaxBriefTotal = 10_000

// briefCountTimeout ends the count of a filter that few rows match, which would read the whole history.
const briefCountTimeout = 500 * time.Millisecond

// CountFunc counts the rows of a whole list. It may stop at most, unless that is 0.
type CountFunc func(ctx context.Context, most int) (int, error)

// WithTotal returns p with the total that r asks for. It calls count only if p is not the whole list.
func WithTotal[T any](ctx context.Context, p Of[T], r Request, count CountFunc) (Of[T], error) {
	isWholeList := r.Token == "" && p.Next == ""
	switch {
	case r.Count == CountNone:
		p.Total = 0
		return p, nil
	case isWholeList:
		p.Total = len(p.Rows)
		return p, nil
	case r.Count == CountBriefly:
		return withBriefTotal(ctx, p, count)
	}
	counted, err := count(ctx, 0)
	p.Total = max(counted, p.countSeenRows())
	return p, err
}

var errSlowCount = errors.New("the count has timed out")

func withBriefTotal[T any](ctx context.Context, p Of[T], count CountFunc) (Of[T], error) {
	counted, err := readWithin(ctx, briefCountTimeout, errSlowCount, func(ctx context.Context) (int, error) {
		return count(ctx, MaxBriefTotal+1)
	})
	if errors.Is(err, errSlowCount) {
		p.Total = len(p.Rows)
		p.MoreThanTotal = true
		return p, nil
	}
	counted = max(counted, p.countSeenRows())
	p.Total = min(counted, MaxBriefTotal)
	p.MoreThanTotal = counted > MaxBriefTotal
	return p, err
}

// countSeenRows returns the lowest total that fits the page. A count can be lower, because rows can leave
// the list between the two reads.
func (p Of[T]) countSeenRows() int {
	if p.Next != "" {
		return len(p.Rows) + 1
	}
	return len(p.Rows)
}
