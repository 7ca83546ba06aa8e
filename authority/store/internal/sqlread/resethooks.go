package sqlread

import (
	"encoding/json"
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
)

// DeclaredHooksColumns are the columns that ScanDeclaredHooks reads, of the table node named n.
const DeclaredHooksColumns = `n.name, n.tenants, n.reset_hooks`

// ScanDeclaredHooks reads DeclaredHooksColumns.
func ScanDeclaredHooks(r Row) (d store.DeclaredHooks, err error) {
	var hooks string
	err = r.Decode(&d.Node, &d.Tenants, &hooks)
	if err == nil {
		d.Hooks, err = decodeResetHooks(hooks)
	}
	if err != nil {
		return store.DeclaredHooks{}, wrapWithRowKey("node", d.Node, err)
	}
	d.Node = store.NodeNamed(d.Node)
	return d, nil
}

// EncodeResetHooks returns the text of the column reset_hooks. It is empty for none, which keeps the row out
// of the index.
func EncodeResetHooks(hooks []store.ResetHook) string {
	if len(hooks) == 0 {
		return ""
	}
	text, _ := json.Marshal(hooks) // texts and flags always encode
	return string(text)
}

func decodeResetHooks(text string) (hooks []store.ResetHook, _ error) {
	if text == "" {
		return nil, nil
	}
	if err := json.Unmarshal([]byte(text), &hooks); err != nil {
		return nil, fmt.Errorf("reset_hooks: %w", err)
	}
	return hooks, nil
}
