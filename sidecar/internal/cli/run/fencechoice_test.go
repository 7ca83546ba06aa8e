package run

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

func TestChooseFence(t *testing.T) {
	t.Parallel()
	const prod, cache = "environment:prod", "custom:cache"
	for _, c := range []struct {
		scopes, flags, variable string
		want                    fenceChoice
		wantErr                 string
	}{
		{scopes: prod, want: defaultFence},
		{scopes: "infra-env:prod", want: defaultFence},
		{scopes: "merge-target:main", want: defaultFence},
		{scopes: "release-channel:stable", want: defaultFence},
		{scopes: "migration:db", want: defaultFence},
		{scopes: "device:a runner-fleet:a workflow-group:a test-account:a signing-slot:a " + cache, want: noChoice},
		{scopes: cache + " " + prod, want: defaultFence},
		{scopes: "no-such-kind:a", want: noChoice},
		{scopes: "", want: noChoice},

		{scopes: prod, flags: "--lock-only", want: lockOnly},
		{scopes: cache, flags: "--lock-only", want: lockOnly},
		{scopes: prod, flags: "--confine=false", want: lockOnly},
		{scopes: cache, flags: "--confine", want: confined},
		{scopes: prod, flags: "--confine --lock-only", wantErr: "cannot be combined"},

		{scopes: prod, variable: "true", want: lockOnly},
		{scopes: prod, variable: "false", want: defaultFence},
		{scopes: prod, variable: "true", flags: "--confine", want: confined},
		{scopes: prod, variable: "true", flags: "--lock-only=false", want: defaultFence},
		{scopes: prod, variable: "maybe", wantErr: `FORGEYARD_LOCK_ONLY "maybe": must be true or false`},
	} {
		var f runFlags
		set := pflag.NewFlagSet("run", pflag.ContinueOnError)
		f.addCommandFlags(set)
		require.NoError(t, set.Parse(strings.Fields(c.flags)))
		for name := range strings.FieldsSeq(c.scopes) {
			f.scopes = append(f.scopes, scopeArg{scope: "acme/" + name})
		}

		got, err := f.chooseFence(cli.Process{Environ: []string{cli.LockOnlyVariable + "=" + c.variable}}, set.Changed)

		if c.wantErr != "" {
			require.ErrorContains(t, err, c.wantErr, "%+v", c)
			continue
		}
		require.NoError(t, err, "%+v", c)
		require.Equal(t, c.want, got, "%+v", c)
	}
}
