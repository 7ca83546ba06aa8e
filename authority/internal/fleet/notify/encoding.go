package notify

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

// maxLinesPerNotice of one text: a notice of Postgres has at most 8000 bytes, and a
// node's name at most 63 characters.
const maxLinesPerNotice = 40

// line is one session or one ended key in a text. Replicas of the version before and after must
// understand it: fields are only added.
type line struct {
	Session    string           `json:"s"`
	Node       string           `json:"n"`
	Generation epoch.Generation `json:"g"`
	Version    uint64           `json:"v"`
	EndedKey   []byte           `json:"k,omitempty"` // an idempotency.ID
}

func encodeNotices(moved map[string]decide.Moved, endedKeys []idempotency.ID) []string {
	var lines []line
	for _, m := range moved {
		lines = append(lines, line{Session: m.Session, Node: m.Node, Generation: m.Version.Generation, Version: m.Version.Version})
	}
	for _, id := range endedKeys {
		lines = append(lines, line{EndedKey: id[:]})
	}
	var texts []string
	for part := range slices.Chunk(lines, maxLinesPerNotice) {
		text, _ := json.Marshal(part) // strings and numbers always encode
		texts = append(texts, string(text))
	}
	return texts
}

func decodeNotice(text string) (moved []decide.Moved, endedKeys []idempotency.ID, _ error) {
	var lines []line
	if err := json.Unmarshal([]byte(text), &lines); err != nil {
		return nil, nil, fmt.Errorf("decode notice: %w", err)
	}
	for _, l := range lines {
		if id, ok := idempotency.IDFromBytes(l.EndedKey); ok {
			endedKeys = append(endedKeys, id)
			continue
		}
		moved = append(moved, decide.Moved{Session: l.Session, Node: l.Node, Version: lease.SetVersion{Generation: l.Generation, Version: l.Version}})
	}
	return moved, endedKeys, nil
}
