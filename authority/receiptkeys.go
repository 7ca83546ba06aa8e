package authority

import (
	"context"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/textfile"
	"github.com/forgeyard/concurrency/shared/typed"
)

func (a *Authority) loadSealer(ctx context.Context, s store.Store) (decide.Sealer, error) {
	keys, err := readReceiptKeys(a.cfg.ReceiptKeyFile)
	if err != nil {
		return decide.Sealer{}, err
	}
	id, err := s.AuthorityID(ctx)
	if err != nil {
		return decide.Sealer{}, fmt.Errorf("read authority id: %w", err)
	}
	return decide.Sealer{Authority: id, Key: keys[0], OtherKeys: keys[1:]}, nil
}

// readReceiptKeys reads one key from each line that is not blank. It returns at least one.
func readReceiptKeys(path string) ([]epoch.ReceiptKey, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("read receipt key: %w", err)
	}
	var keys []epoch.ReceiptKey
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimFunc(line, typed.IsBlank)
		if line == "" {
			continue
		}
		raw, err := hex.DecodeString(line)
		if err != nil || len(raw) != len(epoch.ReceiptKey{}) {
			return nil, fmt.Errorf("read receipt key %s: line %d must be 64 hexadecimal digits", path, i+1)
		}
		keys = append(keys, epoch.ReceiptKey(raw))
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("read receipt key %s: is empty, and must be 64 hexadecimal digits", path)
	}
	return keys, nil
}
