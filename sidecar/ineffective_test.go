package sidecar_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar"
)

func TestSettingsWithoutEffectAreReported(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`proxy: {call_limit: 0s}`:                                                                  "proxy.call_limit: 0s: has no effect",
		`proxy: {body_limit: 0}`:                                                                   "proxy.body_limit: 0: has no effect",
		`providers: [{name: a, url: "https://a", scopes: []}]`:                                     "providers[0].scopes: []: has no effect",
		`providers: [{name: a, url: "https://a", scopes: ["acme/env*:Prod"]}]`:                     "matches nothing",
		`providers: [{name: a, url: "https://a", routes: [{name: r, methods: []}]}]`:               "providers[0].routes[0].methods: []: has no effect",
		`cleaning: [{match: "acme/device:*", command: [reset, "{name}"]}]`:                         "cleaning[0].command: {name} is not replaced",
		`cleaning: [{match: "acme/device:*"}, {match: "acme/device:a"}]`:                           `cleaning[1].match: "acme/device:a": never runs`,
		`cleaning: [{match: "acme/device:a", command: [sh, -c, "echo ${name}"]}, {match: acme/*}]`: "",
		`providers: [{name: a, url: "https://a", routes: [{name: r}]}]`:                            "",
	} {
		c := sidecar.DefaultConfig()
		require.NoError(t, conffile.Parse(&c, []byte(text)))
		if want == "" {
			require.NoError(t, c.CheckIneffective(), text)
		} else {
			require.ErrorContains(t, c.CheckIneffective(), want, text)
		}
	}
}

func TestBracesOfAnotherLanguageInAHookAreNoPlaceholder(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		`[/usr/bin/jq, "{name}", state.json]`:          "",
		`[sh, -c, "status | jq '{name}'"]`:             "",
		`[sh, -c, "list --format '{name}'"]`:           "",
		`[python3, -c, 'name = 1; print(f"{name}")']`:  "",
		`[rpm, -qa, --qf, "%{name}"]`:                  "",
		`[reset, "--port={labels.tty}"]`:               "{labels.tty}",
		`[reset, --node, "{name}"]`:                    "{name}",
		`[sh, -c, "reset {labels.tty} | jq '{name}'"]`: "{labels.tty}",
	} {
		c := sidecar.DefaultConfig()
		require.NoError(t, conffile.Parse(&c, []byte(`cleaning: [{match: "acme/device:*", command: `+command+`}]`)))
		if want == "" {
			require.NoError(t, c.CheckIneffective(), command)
		} else {
			require.ErrorContains(t, c.CheckIneffective(), want+" is not replaced", command)
		}
	}
}
