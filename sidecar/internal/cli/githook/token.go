package githook

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/scope"
)

// environment of a hook.
type environment map[string]string

func parseEnvironment(lines []string) environment {
	env := environment{}
	for _, line := range lines {
		name, value, _ := strings.Cut(line, "=")
		env[name] = value
	}
	return env
}

// parseTokens returns the tokens of a push. If a sidecar has set any, only those count: the client
// could not choose them.
func (env environment) parseTokens() (map[scope.Scope][]guard.Token, error) {
	all := []http.Header{}
	if env["HTTP_FENCING_TOKEN"] != "" {
		all = append(all, env.tokenHeaderFromCGI())
	} else {
		options, err := env.tokenHeadersFromPushOptions()
		if err != nil {
			return nil, err
		}
		all = append(env.tokenHeadersFromRunEnv(), options...) // an option is given for this push, so it wins
	}
	out := map[scope.Scope][]guard.Token{}
	for _, h := range all {
		tokens, err := guard.ReadTokens(h)
		if err != nil {
			return nil, err
		}
		maps.Copy(out, groupByScope(tokens))
	}
	return out, nil
}

func groupByScope(tokens []guard.Token) map[scope.Scope][]guard.Token {
	groups := map[scope.Scope][]guard.Token{}
	for _, t := range tokens {
		s := t.Keys[0].Scope
		groups[s] = append(groups[s], t)
	}
	return groups
}

// tokenHeaderFromCGI reads the headers as CGI passes them on (RFC 3875, 4.1.18).
func (env environment) tokenHeaderFromCGI() http.Header {
	h := http.Header{}
	for _, name := range []string{guard.HeaderToken, guard.HeaderScope, guard.HeaderLease, guard.HeaderSlot, guard.HeaderFurther} {
		if v := env["HTTP_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))]; v != "" {
			h.Set(name, v)
		}
	}
	return h
}

// optionPrefix begins the push option.
const optionPrefix = "fence="

func (env environment) tokenHeadersFromPushOptions() ([]http.Header, error) {
	var out []http.Header
	for i := 0; ; i++ {
		option, ok := env[fmt.Sprint("GIT_PUSH_OPTION_", i)]
		if !ok {
			return out, nil
		}
		value, ok := strings.CutPrefix(option, optionPrefix)
		if !ok {
			continue // somebody else's
		}
		parts := strings.Split(value, ",")
		if len(parts) != 3 {
			return nil, fmt.Errorf("%w: push option %.300q: must read fence=scope,token,lease", guard.ErrMalformed, option)
		}
		if slices.ContainsFunc(out, func(h http.Header) bool { return h.Get(guard.HeaderScope) == parts[0] }) {
			return nil, fmt.Errorf("%w: push option %.300q: is the second one for its scope", guard.ErrMalformed, option)
		}
		out = append(out, newTokenHeader(parts[0], parts[1], parts[2]))
	}
}

// tokenHeadersFromRunEnv reads what `forgeyard run` gives to its command, for each of its scopes.
func (env environment) tokenHeadersFromRunEnv() []http.Header {
	var out []http.Header
	prefix := "FORGEYARD_"
	for i := 2; env[prefix+"SCOPE"] != ""; i++ {
		if env[prefix+"FENCE"] != "none" {
			out = append(out, newTokenHeader(env[prefix+"SCOPE"], env[prefix+"EPOCH"], env[prefix+"LEASE"]))
		}
		prefix = fmt.Sprintf("FORGEYARD_%d_", i)
	}
	return out
}

func newTokenHeader(scope, token, lease string) http.Header {
	return http.Header{guard.HeaderScope: {scope}, guard.HeaderToken: {token}, guard.HeaderLease: {lease}}
}
