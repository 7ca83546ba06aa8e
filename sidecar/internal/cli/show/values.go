package show

import (
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// Holder returns the holder as --holder takes it; nil is no text.
func Holder(h *pb.Holder) string { return wire.FromHolder(h).String() }

// SharedTitle is the title of the last column in a table of leases or requests.
const SharedTitle = "SHARED"

// Shared returns the cell below SharedTitle. A terminal leaves the column out if no row is shared.
func Shared(isShared bool) string { return Yes(isShared, "shared", "") }

// Span shows a duration to a tenth of a second; nil is no text.
func Span(d *durationpb.Duration) string {
	if d == nil {
		return ""
	}
	return d.AsDuration().Round(100 * time.Millisecond).String()
}

// When shows a moment in local time; nil is no text.
func When(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return timetext.Format(t.AsTime().Local())
}

// Yes returns is if b is true, and isNot otherwise.
func Yes(b bool, is, isNot string) string {
	if b {
		return is
	}
	return isNot
}

// Number shows zero as an empty text.
func Number(n int32) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(int(n))
}

// ShortDuration shows a duration for users: whole seconds, without zeros at its end.
func ShortDuration(d time.Duration) string { return timetext.Short(d.Round(time.Second)) }

// Limit is ShortDuration for a timeout. It does not round 300ms to 0s.
func Limit(d time.Duration) string {
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return ShortDuration(d)
}

// QuoteForShell returns text as it is typed into a shell.
func QuoteForShell(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
