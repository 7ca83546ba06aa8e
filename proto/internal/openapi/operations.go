package main

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/forgeyard/concurrency/proto"
)

const (
	jsonType   = "application/json"
	streamType = "application/x-ndjson"
)

// merge copies operations, and the schemas that they use, into the base document.
type merge struct {
	from  generated
	into  *openapi3.T
	local bool // the sidecar's API, which has no headers of its own and leaves empty fields out
}

// secondNames names the further routes of a call, which the generator only numbers.
func secondNames() map[string]string {
	return map[string]string{"ExplainScope2": "GetScope", "ForceRelease2": "ForceReleaseScope"}
}

func (m merge) addRoute(route proto.Route) error {
	item := m.from.Paths.Value(route.Path)
	if item == nil || item.GetOperation(route.Method) == nil {
		return errors.New("protoc-gen-openapiv2 has not described it")
	}
	op := item.GetOperation(route.Method)
	op.OperationID = cmp.Or(secondNames()[op.OperationID], op.OperationID)
	op.Summary, op.Description = summarize(string(route.Call.Name()), op.Summary+"\n\n"+op.Description)
	m.addTags(op.Tags)
	for _, p := range op.Parameters {
		describeParameter(p.Value)
	}
	if route.Method == http.MethodPost {
		op.RequestBody.Value.Extensions = nil // notes of the conversion
		m.addSchema(op.RequestBody.Value.Content.Get(jsonType).Schema, route.Call.Input())
		if id := route.Call.Input().Fields().ByName("command_id"); !m.local && id != nil && !id.HasOptionalKeyword() {
			op.Parameters = append(op.Parameters, &openapi3.ParameterRef{Ref: "#/components/parameters/IdempotencyKeyHeader"})
		}
	}
	ok := op.Responses.Status(http.StatusOK).Value.WithDescription("The request succeeded.")
	schema := ok.Content.Get(jsonType).Schema
	if route.Call.IsStreamingServer() {
		schema = schema.Value.Properties["result"] // the gateway would wrap each message, but the sidecar does not
		ok.WithDescription("A stream. Each line is one JSON object of this schema.").WithContent(openapi3.NewContentWithSchemaRef(schema, []string{streamType}))
	}
	m.addSchema(schema, route.Call.Output())
	op.Responses.Set("default", &openapi3.ResponseRef{Ref: "#/components/responses/Problem"})
	m.into.AddOperation(strings.Replace(route.Path, "{scope}", "{id}", 1), route.Method, op)
	return nil
}

func (m merge) addTags(names []string) {
	for _, name := range names {
		if m.into.Tags.Get(name) == nil {
			m.into.Tags = append(m.into.Tags, &openapi3.Tag{Name: name, Description: prose(m.from.Tags.Get(name).Description)})
		}
	}
}

// describeParameter tidies the description. A scope in a path is called id in public.
func describeParameter(p *openapi3.Parameter) {
	p.Description = prose(p.Description)
	if p.In == openapi3.ParameterInPath && p.Name == "scope" {
		p.Name, p.Example = "id", "acme/environment:prod"
		p.Description = "The name of the scope. In the path, each `/` of the name is written as `%2F`."
	}
}
