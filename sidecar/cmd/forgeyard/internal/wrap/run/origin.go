//go:build linux

package run

import (
	"fmt"

	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
)

// originFlags holds --link and --by. A flag that was not given is nil.
type originFlags struct{ link, by *string }

// addFlags adds the flags. They are checked later, because an error of the flag parser repeats the
// value, and a link may contain a password.
func (f *originFlags) addFlags(set *pflag.FlagSet) {
	into := func(to **string) func(string) error {
		return func(text string) error {
			*to = &text
			return nil
		}
	}
	const otherwise = ", or that of the job in GitHub Actions, GitLab CI, Azure Pipelines, Jenkins and Buildkite)"
	set.Func("link", "`URL` of the job's page, shown to others (default: $"+client.LinkVariable+otherwise, into(&f.link))
	set.Func("by", "`name` of who started the job, shown to others (default: $"+client.ByVariable+otherwise, into(&f.by))
}

// resolveOrigin returns what the flags say, and for the others what the environment says.
func (f *originFlags) resolveOrigin(p cli.Process) (lease.Origin, error) {
	o := client.OriginOfJob(func(name string) string { return p.Env(name, "") })
	if f.link != nil {
		o.Link = *f.link
	}
	if f.by != nil {
		o.By = *f.by
	}
	if err := o.Validate(); err != nil {
		return o, fmt.Errorf("--%w", err)
	}
	return o, nil
}

// addToEnv gives the flags to the runs inside the command.
func (f *originFlags) addToEnv(env map[string]string) {
	if f.link != nil {
		env[client.LinkVariable] = *f.link
	}
	if f.by != nil {
		env[client.ByVariable] = *f.by
	}
}
