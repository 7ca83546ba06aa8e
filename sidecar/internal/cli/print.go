package cli

import (
	"bytes"
	"encoding/json"
	"fmt"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// The formats of -o.
const (
	TableFormat = "table"
	jsonFormat  = "json"
	yamlFormat  = "yaml"
)

func checkFormat(f string) error {
	switch f {
	case TableFormat, jsonFormat, yamlFormat:
		return nil
	}
	return cmdline.Usagef("output %q: must be table, json or yaml", f)
}

// Print shows a response: as it is, or as the table that rows makes.
func (a *App) Print(m proto.Message, rows func(*show.Grid)) error {
	if a.Output == TableFormat {
		g := show.NewGrid(a.Out)
		rows(g)
		return g.Write(a.Out)
	}
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(m)
	if err != nil {
		return fmt.Errorf("print: %w", err)
	}
	if a.Output == jsonFormat {
		return a.printJSON(text)
	}
	return a.printYAML(text)
}

// printYAML prints the value of a JSON text.
func (a *App) printYAML(text []byte) error {
	var tree any
	if err := json.Unmarshal(text, &tree); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	out, err := yaml.Marshal(quoteUnsafeYAMLStrings(tree))
	if err != nil {
		return fmt.Errorf("print: %w", err)
	}
	_, err = a.Out.Write(safetext.JSON(out)) // between double quotes YAML has the escapes of JSON
	return err
}

// quoteUnsafeYAMLStrings puts each string that needs an escape into double quotes. Otherwise YAML
// would write a text with line breaks as lines of their own.
func quoteUnsafeYAMLStrings(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for key := range v {
			v[key] = quoteUnsafeYAMLStrings(v[key])
		}
	case []any:
		for i := range v {
			v[i] = quoteUnsafeYAMLStrings(v[i])
		}
	case string:
		if safetext.Visible(v) != v {
			return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: v}
		}
	}
	return value
}

// printJSON lays the text out anew: protojson varies its spaces from build to
// build on purpose.
func (a *App) printJSON(text []byte) error {
	var packed, out bytes.Buffer
	if err := json.Compact(&packed, text); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	if err := json.Indent(&out, packed.Bytes(), "", "  "); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	_, err := fmt.Fprintf(a.Out, "%s\n", safetext.JSON(out.Bytes()))
	return err
}
