package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/getkin/kin-openapi/openapi2"
	"github.com/getkin/kin-openapi/openapi2conv"
	"github.com/getkin/kin-openapi/openapi3"

	"github.com/forgeyard/concurrency/proto"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "openapi:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 4 || args[0] != "authority" && args[0] != "local" {
		return errors.New("usage: openapi authority|local SWAGGER BASE OUTPUT")
	}
	local, args := args[0] == "local", args[1:]
	from, err := convert(args[0])
	if err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	out, err := openapi3.NewLoader().LoadFromFile(args[1])
	if err != nil {
		return fmt.Errorf("%s: %w", args[1], err)
	}
	for name := range out.Components.Schemas {
		if from.Components.Schemas[name] != nil {
			return fmt.Errorf("a message is called %s, like a schema in %s: rename the message", name, args[1])
		}
	}
	listRoutes := proto.Routes
	if local {
		listRoutes = proto.LocalRoutes
	}
	routes, err := listRoutes()
	if err != nil {
		return err
	}
	m := merge{from: from, into: out, local: local}
	for _, route := range routes {
		if err := m.addRoute(route); err != nil {
			return fmt.Errorf("%s %s: %w", route.Method, route.Path, err)
		}
	}
	return write(out, args[2])
}

// generated is the output of protoc-gen-openapiv2 as OpenAPI 3.
type generated struct {
	*openapi3.T
	// Definitions has the comments of all fields. The conversion drops those beside a reference.
	Definitions map[string]struct {
		Properties map[string]struct{ Title, Description string }
	}
}

func convert(path string) (generated, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return generated{}, err
	}
	var swagger openapi2.T
	var out generated
	var raw struct{ Definitions json.RawMessage }
	if err := errors.Join(json.Unmarshal(text, &swagger), json.Unmarshal(text, &raw), json.Unmarshal(raw.Definitions, &out.Definitions)); err != nil {
		return out, err
	}
	out.T, err = openapi2conv.ToV3(&swagger)
	return out, err
}

// write validates the document as a reader would load it, and saves it.
func write(doc *openapi3.T, path string) error {
	text, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		return err
	}
	read, err := openapi3.NewLoader().LoadFromData(text)
	if err != nil {
		return err
	}
	if err := read.Validate(context.Background()); err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}
