package recovery

import (
	"encoding/json"
	"maps"

	"github.com/forgeyard/concurrency/shared/lease"
)

// A replica of 0.3 rejects a check-in with marks, and nearly every ended lease has some for its history. It does
// not read what follows the check-in. So a trailer follows, with up to two JSON values: the listings of
// devices, and the history marks of each lease.

// detachTrailer returns l without listings and history marks, and a trailer with them.
func (l Lost) detachTrailer() (_ Lost, trailer []byte) {
	l, trailer = l.detachListings()
	var histories []lease.Marks
	hasHistory := false
	l = l.mapLeases(func(held *lease.Lease) {
		history, others := held.Marks.SplitHistory()
		held.Marks = others
		histories = append(histories, history)
		hasHistory = hasHistory || len(history) > 0
	})
	if !hasHistory {
		return l, trailer
	}
	if len(trailer) == 0 {
		trailer = []byte("[]") // no listings
	}
	text, _ := json.Marshal(histories) // texts always encode
	return l, append(trailer, text...)
}

// attachTrailer reverses detachTrailer. The decoder has read the check-in.
func (l Lost) attachTrailer(trailer *json.Decoder) (Lost, error) {
	l, err := l.attachListings(trailer)
	if err != nil || !trailer.More() {
		return l, err
	}
	var histories []lease.Marks
	if err := trailer.Decode(&histories); err != nil {
		return Lost{}, err
	}
	return l.mapLeases(func(held *lease.Lease) {
		if len(histories) == 0 {
			return
		}
		marks := histories[0]
		histories = histories[1:]
		if len(marks) > 0 {
			maps.Copy(marks, held.Marks)
			held.Marks = marks
		}
	}), nil
}
