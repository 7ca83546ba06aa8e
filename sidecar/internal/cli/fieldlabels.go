package cli

import (
	"cmp"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"
)

// fieldLabel says how a command names a field of the API.
type fieldLabel struct {
	flags []string // that can fill it, beside the one with its own name
	words string   // if the command has none of them
}

var fieldLabels = map[string]fieldLabel{
	"on":             {words: "scope"},
	"why":            {flags: []string{"reason"}},
	"without_reason": {flags: []string{"reason"}},
	"seen":           {flags: []string{"reopen", "reason"}, words: "what you checked"},
	"q":              {flags: []string{"search"}, words: "search"},
	"last":           {flags: []string{"for"}, words: "length"},
	"expires_at":     {flags: []string{"until", "for"}, words: "end"},
	"tenants":        {flags: []string{"tenant"}},
	"nodes":          {flags: []string{"node"}},
}

// describeInvalidField returns the message of s. If that is about one field, it names the flag that has
// filled the field. flags may be nil.
func describeInvalidField(s *status.Status, flags *pflag.FlagSet) string {
	for _, detail := range s.Details() {
		if bad, ok := detail.(*errdetails.BadRequest); ok && len(bad.GetFieldViolations()) == 1 {
			v := bad.GetFieldViolations()[0]
			return labelOfField(v.GetField(), flags) + " " + v.GetDescription()
		}
	}
	return s.Message()
}

func labelOfField(field string, flags *pflag.FlagSet) string {
	label := fieldLabels[field]
	for _, name := range append([]string{strings.ReplaceAll(field, "_", "-")}, label.flags...) {
		if flags != nil && flags.Changed(name) {
			return "--" + name
		}
	}
	return cmp.Or(label.words, strings.ReplaceAll(field, "_", " "))
}
