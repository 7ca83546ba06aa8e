package clock

import "time"

// PickEarlier returns the earlier of two times.
func PickEarlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// PickLater returns the later of two times.
func PickLater(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
