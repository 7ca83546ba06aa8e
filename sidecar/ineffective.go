package sidecar

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
)

// CheckIneffective returns the settings that are valid and cannot work as they are written. A sidecar
// starts with them, and logs a warning.
func (c Config) CheckIneffective() error {
	var p conffile.Problems
	if c.Proxy.CallLimit == 0 {
		p.AddUnset("proxy.call_limit", "0s", "")
	}
	if c.Proxy.BodyLimit == 0 {
		p.AddUnset("proxy.body_limit", "0", "")
	}
	for i, provider := range c.Providers {
		provider.findIneffective(&p, fmt.Sprintf("providers[%d]", i))
	}
	c.findIneffectiveHooks(&p)
	return p.Err()
}

func (c ProviderConfig) findIneffective(p *conffile.Problems, at string) {
	switch unknown := (forward.Provider{URL: c.URL}).UnknownPlaceholder(); {
	case !c.isRaw() && strings.Contains(c.URL, "{"):
		p.Addf(at+".url", "%q: only tcp:// and unix:// providers have placeholders; use one of those, or write a brace as %%7B", proxy.RedactURL(c.URL))
	case unknown != "":
		p.Addf(at+".url", "%q: %s is not replaced; the placeholders are {name} and {labels.NAME}", proxy.RedactURL(c.URL), unknown)
	}
	if c.Scopes != nil && len(c.Scopes) == 0 {
		p.AddUnset(at+".scopes", "[]", "every holder may use the provider; to admit none, remove it")
	}
	patterns, _ := parseScopePatterns(c.Scopes) // Validate reports the error
	for _, pattern := range patterns {
		p.Add(at+".scopes", scope.CheckMatchable(pattern.String()))
	}
	for i, r := range c.Routes {
		if r.Methods != nil && len(r.Methods) == 0 {
			p.AddUnset(fmt.Sprintf("%s.routes[%d].methods", at, i), "[]", "the route matches every method; list some, or remove the key")
		}
	}
}

var (
	// urlPlaceholder matches a placeholder of provider URLs, but no variable such as ${name} or %{name}.
	urlPlaceholder = regexp.MustCompile(`(?:^|[^$%#@])(\{(?:name|labels\.\w+)\})`)
	// braceProgram matches a program whose arguments have braces of their own.
	braceProgram = regexp.MustCompile(`(?:^|[\s/|;&(])(?:jq|gojq|jaq|yq|[gm]?awk|python[\d.]*|node|perl|ruby|sed|xargs)\s`)
	// quotedText matches what a script passes on literally.
	quotedText = regexp.MustCompile(`'[^']*'`)
)

// findHookPlaceholder returns a placeholder that a command seems to expect to be replaced, or "".
// It skips text in which braces may be the syntax of another language, as in jq '{name}'.
func findHookPlaceholder(command []string) string {
	line := braceProgram.Split(quotedText.ReplaceAllString(strings.Join(command, " "), ""), 2)[0]
	if found := urlPlaceholder.FindStringSubmatch(line); found != nil {
		return found[1]
	}
	return ""
}

func (c Config) findIneffectiveHooks(p *conffile.Problems) {
	var earlier []string
	for i, hook := range c.Cleaning {
		at := fmt.Sprintf("cleaning[%d]", i)
		if found := findHookPlaceholder(hook.Command); found != "" {
			p.Addf(at+".command", "%s is not replaced; a hook finds its scope in $FORGEYARD_SCOPE. If the program needs the braces, move the command into a script", found)
		}
		pattern, err := scope.ParsePattern(hook.Match)
		if err != nil {
			return // Validate reports it
		}
		p.Add(at+".match", scope.CheckMatchable(pattern.String()))
		if first := slices.IndexFunc(earlier, func(e string) bool { return scope.Match(e, pattern.String()) }); first >= 0 {
			p.Addf(at+".match", "%q: never runs, because cleaning[%d] comes first, and its %q matches all of it; put the general hook last", hook.Match, first, earlier[first])
		}
		earlier = append(earlier, pattern.String())
	}
}
