package cli

import (
	"errors"
	"time"

	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// Period is a duration flag that names what it allows, and knows whether it was
// given.
type Period struct {
	Time, Longest time.Duration
	Given         bool
}

var _ pflag.Value = (*Period)(nil)

func (s *Period) Set(text string) error {
	d, err := timetext.Duration(text)
	if err != nil {
		return errors.New(timetext.Problem(err))
	}
	if d < 0 || d > s.Longest {
		return errors.New("must be a duration such as 30s or 10m, from 0 to " + show.ShortDuration(s.Longest))
	}
	s.Time, s.Given = d, true
	return nil
}

func (s *Period) String() string {
	if !s.Given {
		return ""
	}
	return s.Time.String()
}

func (s *Period) Type() string { return "duration" }
