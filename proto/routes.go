package proto

import (
	_ "embed"
	"fmt"
	"net/http"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	_ "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1" // registers the descriptors
)

// Prefix begins the path of every route of the authority. The other routes are the sidecar's.
const Prefix = "/v1/concurrency/"

//go:embed http.yaml
var rules string

// OpenAPI is the OpenAPI document of the authority, as JSON.
//
//go:embed openapi.json
var OpenAPI string

// LocalOpenAPI is the OpenAPI document of the sidecar's local API, as JSON.
//
//go:embed local.openapi.json
var LocalOpenAPI string

// Route is the JSON form of one call.
type Route struct {
	Method string // GET takes the request as query parameters, POST as its body
	Path   string // with variables, as in /v1/concurrency/scopes/{scope}
	Call   protoreflect.MethodDescriptor
}

// rule is the part of google.api.HttpRule that http.yaml uses.
type rule struct {
	Selector, Get, Post, Body string
	More                      []rule `yaml:"additional_bindings"`
}

// Routes returns the routes of the authority.
func Routes() ([]Route, error) { return readRoutes(false) }

// LocalRoutes returns the routes of the sidecar's local API.
func LocalRoutes() ([]Route, error) { return readRoutes(true) }

func readRoutes(local bool) ([]Route, error) {
	var file struct{ HTTP struct{ Rules []rule } }
	if err := yaml.Unmarshal([]byte(rules), &file); err != nil {
		return nil, fmt.Errorf("read http.yaml: %w", err)
	}
	var out []Route
	for _, first := range file.HTTP.Rules {
		found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(first.Selector))
		call, ok := found.(protoreflect.MethodDescriptor)
		if !ok {
			return nil, fmt.Errorf("http.yaml: %s is not a call: run `make generate`", first.Selector)
		}
		for _, r := range append([]rule{first}, first.More...) {
			route := Route{Method: http.MethodGet, Path: r.Get, Call: call}
			if r.Body == "*" {
				route.Method, route.Path = http.MethodPost, r.Post
			}
			if route.Path == "" {
				return nil, fmt.Errorf(`http.yaml: %s: a route must have get, or post with body "*"`, first.Selector)
			}
			if isLocal := !strings.HasPrefix(route.Path, Prefix); isLocal == local {
				out = append(out, route)
			}
		}
	}
	return out, nil
}
