package cli

import (
	"encoding/json"
	"fmt"
)

// PrintValue shows a value that is no response of the authority, as -o json or -o yaml asks.
func (a *App) PrintValue(value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("print: %w", err)
	}
	if a.Output == jsonFormat {
		return a.printJSON(text)
	}
	return a.printYAML(text)
}
