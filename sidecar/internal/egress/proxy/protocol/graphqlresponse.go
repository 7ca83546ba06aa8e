package protocol

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
)

// GraphQLErrors lists the errors of one provider whose meaning is known. An entry is the type of
// an error, its extensions.code, or the beginning of its message.
type GraphQLErrors struct {
	Rejected []string // the mutation at which the error stands changed nothing
	NotBegun []string // in a response without data: nothing was executed
}

// graphQLResponse is a GraphQL response: https://spec.graphql.org/October2021/#sec-Response-Format
type graphQLResponse struct {
	Data   map[string]json.RawMessage `json:"data"`
	Errors []graphQLError             `json:"errors"`
}

type graphQLError struct {
	Message    string            `json:"message"`
	Type       string            `json:"type"`
	Path       []any             `json:"path"`
	Locations  []json.RawMessage `json:"locations"`
	Extensions struct {
		Code any `json:"code"`
	} `json:"extensions"`
}

func (e graphQLError) matchesAny(known []string) bool {
	return slices.ContainsFunc(known, func(k string) bool {
		return e.Type == k || e.Extensions.Code == k || strings.HasPrefix(e.Message, k)
	})
}

// describeType is the type of the error. The message is left out, because it can repeat a secret input.
func (e graphQLError) describeType() string {
	code, _ := e.Extensions.Code.(string)
	if name := cmp.Or(e.Type, code); name != "" {
		return "the error " + quoteTruncated(name)
	}
	return "an error"
}

// Judge reads the body of a 2xx response to a mutation, or to a list of requests.
func (known GraphQLErrors) Judge(body []byte) Judgement {
	unreadable := Judgement{effect.VerdictUnknown, "the body is no complete GraphQL response; query what the mutation changes"}
	responses, ok := splitJSONBatch(body)
	if !ok {
		return unreadable
	}
	var fields tally
	unbegun := 0
	for _, text := range responses {
		var a graphQLResponse
		var members map[string]json.RawMessage
		if json.Unmarshal(text, &a) != nil || json.Unmarshal(text, &members) != nil || len(a.Data)+len(a.Errors) == 0 {
			return unreadable
		}
		if _, executed := members["data"]; !executed && known.failedBeforeExecution(a.Errors) {
			unbegun++
			fields.addRejected("a request with " + a.Errors[0].describeType())
		} else if e := known.tallyFields(a, &fields); e != nil {
			return Judgement{effect.VerdictUnknown, "the response has " + e.describeType() + " that does not say whether the provider acted; query what the mutation changes"}
		}
	}
	if unbegun == len(responses) {
		return Judgement{effect.VerdictNotBegun, fields.first}
	}
	return fields.toJudgement("mutations")
}

// failedBeforeExecution reports whether the errors of a response without data came before the execution. The
// specification says that of all such errors, but GitHub reports its own crashes in this way too.
// Errors of syntax and validation differ from those: they point into the document.
func (known GraphQLErrors) failedBeforeExecution(errs []graphQLError) bool {
	return !slices.ContainsFunc(errs, func(e graphQLError) bool { return len(e.Locations) == 0 && !e.matchesAny(known.NotBegun) })
}

// tallyFields adds the fields of a response to t. It returns the first error that leaves one in doubt.
func (known GraphQLErrors) tallyFields(a graphQLResponse, t *tally) *graphQLError {
	rejected := map[string]string{}
	for _, e := range a.Errors {
		field := ""
		if len(e.Path) > 0 {
			field, _ = e.Path[0].(string)
		}
		value, answered := a.Data[field]
		switch {
		case answered && len(e.Path) == 1 && e.matchesAny(known.Rejected):
			rejected[field] = e.describeType()
		case answered && len(e.Path) > 1 && string(value) != "null": // it was done, and a part of its result cannot be shown
		default:
			return &e
		}
	}
	for _, field := range slices.Sorted(maps.Keys(a.Data)) {
		var payload struct {
			Errors []json.RawMessage `json:"errors"`
		}
		switch {
		case rejected[field] != "":
			t.addRejected(quoteTruncated(field) + " with " + rejected[field])
		case json.Unmarshal(a.Data[field], &payload) == nil && len(payload.Errors) > 0: // GitLab's errors for users
			t.addRejected(quoteTruncated(field) + " with errors in its payload")
		default:
			t.done++
		}
	}
	return nil
}
