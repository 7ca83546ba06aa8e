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
	NotBegun []string // in an answer without data: nothing was executed
}

// answer is a GraphQL response: https://spec.graphql.org/October2021/#sec-Response-Format
type answer struct {
	Data   map[string]json.RawMessage `json:"data"`
	Errors []answerError              `json:"errors"`
}

type answerError struct {
	Message    string            `json:"message"`
	Type       string            `json:"type"`
	Path       []any             `json:"path"`
	Locations  []json.RawMessage `json:"locations"`
	Extensions struct {
		Code any `json:"code"`
	} `json:"extensions"`
}

func (e answerError) among(known []string) bool {
	return slices.ContainsFunc(known, func(k string) bool {
		return e.Type == k || e.Extensions.Code == k || strings.HasPrefix(e.Message, k)
	})
}

// name is the type of the error. The message is left out, because it can repeat a secret input.
func (e answerError) name() string {
	code, _ := e.Extensions.Code.(string)
	if name := cmp.Or(e.Type, code); name != "" {
		return "the error " + quote(name)
	}
	return "an error"
}

// Judge reads the body of a 2xx answer to a mutation, or to a list of requests.
func (known GraphQLErrors) Judge(body []byte) Judgement {
	unreadable := Judgement{effect.VerdictUnknown, "the answer is no complete GraphQL response; query what the mutation changes"}
	answers, ok := batch(body)
	if !ok {
		return unreadable
	}
	var fields tally
	unbegun := 0
	for _, text := range answers {
		var a answer
		var members map[string]json.RawMessage
		if json.Unmarshal(text, &a) != nil || json.Unmarshal(text, &members) != nil || len(a.Data)+len(a.Errors) == 0 {
			return unreadable
		}
		if _, executed := members["data"]; !executed && known.refusedWhole(a.Errors) {
			unbegun++
			fields.reject("a request with " + a.Errors[0].name())
		} else if e := known.count(a, &fields); e != nil {
			return Judgement{effect.VerdictUnknown, "the answer has " + e.name() + " that does not say whether the provider acted; query what the mutation changes"}
		}
	}
	if unbegun == len(answers) {
		return Judgement{effect.VerdictNotBegun, fields.first}
	}
	return fields.judge("mutations")
}

// refusedWhole reports whether the errors of an answer without data came before the execution. The
// specification says that of all such errors, but GitHub reports its own crashes in this way too.
// Errors of syntax and validation differ from those: they point into the document.
func (known GraphQLErrors) refusedWhole(errs []answerError) bool {
	return !slices.ContainsFunc(errs, func(e answerError) bool { return len(e.Locations) == 0 && !e.among(known.NotBegun) })
}

// count adds the fields of an answer to t. It returns the first error that leaves one in doubt.
func (known GraphQLErrors) count(a answer, t *tally) *answerError {
	rejected := map[string]string{}
	for _, e := range a.Errors {
		field := ""
		if len(e.Path) > 0 {
			field, _ = e.Path[0].(string)
		}
		value, answered := a.Data[field]
		switch {
		case answered && len(e.Path) == 1 && e.among(known.Rejected):
			rejected[field] = e.name()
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
			t.reject(quote(field) + " with " + rejected[field])
		case json.Unmarshal(a.Data[field], &payload) == nil && len(payload.Errors) > 0: // GitLab's errors for users
			t.reject(quote(field) + " with errors in its payload")
		default:
			t.done++
		}
	}
	return nil
}
