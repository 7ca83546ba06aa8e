package apiserver

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// maxNamedParameters is how many unknown parameters a message names.
const maxNamedParameters = 5

// Parameters are the fields that a route reads from the query.
type Parameters []protoreflect.FieldDescriptor

// ListParameters takes the variables of the route's path, which are no parameters.
func ListParameters(method string, request protoreflect.MessageDescriptor, variables map[string]string) Parameters {
	if method != http.MethodGet {
		return nil
	}
	var out Parameters
	fields := request.Fields()
	for i := range fields.Len() {
		if _, inPath := variables[fields.Get(i).TextName()]; !inPath {
			out = append(out, fields.Get(i))
		}
	}
	return out
}

// FindField returns the field of a parameter, or nil. The gateway takes page_token and pageToken alike.
func (p Parameters) FindField(name string) protoreflect.FieldDescriptor {
	for _, f := range p {
		if name == f.TextName() || name == f.JSONName() {
			return f
		}
	}
	return nil
}

// CheckQuery rejects a parameter that p does not have. A misspelt filter would list everything.
func (p Parameters) CheckQuery(r *http.Request) error {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return fmt.Errorf("malformed query: %+q", err.Error())
	}
	maps.Copy(query, r.PostForm) // of a posted form that stands for a GET request
	var unknown []string
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if p.FindField(name) == nil {
			unknown = append(unknown, fmt.Sprintf("%+.60q", name))
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	if len(unknown) > maxNamedParameters {
		unknown = append(unknown[:maxNamedParameters], "...")
	}
	return fmt.Errorf("unknown query parameter %s: %s", strings.Join(unknown, ", "), p.describeAllowed())
}

func (p Parameters) describeAllowed() string {
	if len(p) == 0 {
		return "none is allowed here"
	}
	var names []string
	for _, f := range p {
		names = append(names, f.TextName())
	}
	return "must be one of " + strings.Join(names, ", ")
}
