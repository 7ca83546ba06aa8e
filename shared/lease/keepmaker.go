package lease

import (
	"fmt"

	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// ExitTimedOut is the exit code of timeout(1). A job that ends with it counts as cancelled, and keeps no scope.
const ExitTimedOut = 124

// markKeptBy is the holder whose release has made a keep. It only tells users. No rule reads it.
const markKeptBy Mark = "kept-by"

// MadeBy returns the keep l with what it inherits from the released lease job. The ordinal of a failed job is not
// among that: the keep would show a build that is not deployed.
func (l Lease) MadeBy(job Lease) Lease {
	l.Marks = l.Marks.with(markKeptBy, job.Holder.String())
	if job.JobResult().Status == JobFailed {
		l.Ordinal = 0
	}
	return l
}

// KeptBy returns the holder whose release has made the keep l. It is zero for any other lease.
// Data 0.8: it is zero for a keep too.
func (l Lease) KeptBy() Holder {
	if !l.Marks.hasMark(markKeptBy) {
		return Holder{}
	}
	return HolderOf(l.Marks[markKeptBy])
}

// IsKeep reports whether s describes a keep.
func (s Summary) IsKeep() bool { return s.Holder.Kind == HolderPipeline }

// DescribeKeep returns for whom and until when a scope is kept, and who has made the keep. It follows "the scope is".
func (s Summary) DescribeKeep() string {
	text := fmt.Sprintf("kept for the next job of %s until %s", s.Holder.ID, timetext.Format(s.Until))
	if maker := s.DescribeMaker(); maker != "" {
		text += "; the keep was made by " + maker
	}
	return text
}

// DescribeMaker names the job that has made a keep, with its origin. It returns "" if neither is known.
func (s Summary) DescribeMaker() string {
	name := "a job"
	if s.KeptBy != (Holder{}) {
		name = s.KeptBy.String()
	}
	switch origin := s.Origin.String(); {
	case origin != "":
		return name + " (" + origin + ")"
	case s.KeptBy != (Holder{}):
		return name
	}
	return ""
}
