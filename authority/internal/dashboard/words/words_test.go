package words_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/dashboard/words"
)

func TestWords(t *testing.T) {
	friday := time.Date(2026, 12, 18, 4, 14, 0, 0, time.FixedZone("CET", 3600))
	for _, c := range [][2]string{
		{"999", words.Number(999)}, {"-1,210,214", words.Number(-1210214)},
		{"1 job", words.Count(1, "job", "jobs")}, {"0 jobs", words.Count(0, "job", "jobs")},
		{"<1 s", words.Span(-time.Second)}, {"59 s", words.Span(time.Minute - 1)}, {"21 min", words.Span(1290 * time.Second)},
		{"2 h", words.Span(2 * time.Hour)}, {"1 h 7 min", words.Span(67 * time.Minute)}, {"3 days", words.Span(80 * time.Hour)},
		{"1 min 30 s", words.ExactSpan(90 * time.Second)}, {"30 min", words.ExactSpan(30 * time.Minute)},
		{"1 h 5 s", words.ExactSpan(3605 * time.Second)}, {"3 days 8 h", words.ExactSpan(80 * time.Hour)},
		{"1 min 30 s", words.Remaining(friday.Add(90*time.Second), friday)}, {"21 min", words.Remaining(friday.Add(1290*time.Second), friday)},
		{"03:14", words.Clock(friday, friday)}, {"Thu 23:14:00", words.Second(friday.Add(-4*time.Hour), friday)},
		{"Thu 24 Dec 03:14", words.Clock(friday.AddDate(0, 0, 6), friday)}, {"2 Jan 2027 03:14", words.Clock(friday.AddDate(0, 0, 15), friday)},
		{"03:14:07", words.Clock(friday.Add(7*time.Second), friday)}, {"03:24:00", words.Clock(friday.Add(10*time.Minute), friday)},
		{"03:25", words.Clock(friday.Add(11*time.Minute), friday)}, {"03:13", words.Clock(friday.Add(-time.Second), friday)},
		{"1st", words.Ordinal(1)}, {"12th", words.Ordinal(12)}, {"23rd", words.Ordinal(23)}, {"111th", words.Ordinal(111)},
		{"a and b", words.List([]string{"a", "b"})}, {"a, b, c and 2 more", words.List([]string{"a", "b", "c", "d", "e"})},
		{"Über all.", words.Sentence("über all.")},
		{"Frozen: holidays.", words.Sentence("frozen: holidays")},
		{"acme/environment:prod is frozen.", words.Sentence("acme/environment:prod is frozen")},
		{"oncall@example.com has no role here.", words.Sentence("oncall@example.com has no role here")},
	} {
		require.Equal(t, c[0], c[1])
	}
}
