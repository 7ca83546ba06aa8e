package moment

import "time"

// Format writes a time to the second, with its zone: "2026-12-24 18:00:00 UTC".
func Format(t time.Time) string { return t.Format(time.DateTime + " MST") }
