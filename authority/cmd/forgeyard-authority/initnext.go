package main

import (
	"fmt"
	"io"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// reportExistingSetup handles a second run of init. It fails if the existing configuration does not
// work.
func (o initOptions) reportExistingSetup(out io.Writer, want setup.Options, exists *setup.ExistsError, given func(flag string) bool) error {
	cfg := authority.DefaultConfig()
	err := conffile.Load(&cfg, conffile.Sources{Path: want.In(setup.ConfigFile)})
	if err == nil {
		err = cfg.Validate()
	}
	if err != nil {
		return fmt.Errorf("init: %w; the configuration there does not work: %w", exists, err)
	}
	fmt.Fprintf(out, "An authority is set up in %s already. Nothing was changed.\nThere are %s.\n", want.Dir, strings.Join(exists.Files, ", "))
	for _, line := range o.describeIgnoredFlags(want, cfg, given) {
		fmt.Fprintln(out, line)
	}
	if cfg.Store.Kind == authority.StorePostgres {
		want.StoreURL = cfg.Store.URL
	} else {
		want.StoreURL = ""
	}
	o.printNextSteps(out, want)
	return nil
}

// describeIgnoredFlags says which flags differ from the authority that is there, and how to change
// it.
func (o initOptions) describeIgnoredFlags(want setup.Options, cfg authority.Config, given func(flag string) bool) []string {
	config := want.In(setup.ConfigFile)
	var out []string
	if hosts, err := authority.ServerHosts(cfg.TLS); given("host") && (err != nil || !hosts.Contain(want.Hosts)) {
		renew := append([]string{"forgeyard-authority", "ca", "renew-server"}, configFlag(want)...)
		renew = append(renew, "--host", strings.Join(o.hosts, ","))
		out = append(out, "--host was ignored. To add names to the server certificate: "+defaultpath.CommandLine(renew...))
	}
	if given("site") && cfg.Site.Name == "" && o.site != "" {
		out = append(out, "--site was ignored. To make this authority a site: "+defaultpath.CommandLine("forgeyard-authority", "site-key", want.In(setup.SiteKeyFile)))
	}
	edit := func(flag, field string, same bool) {
		if given(flag) && !same {
			out = append(out, fmt.Sprintf("--%s was ignored: change %s in %s instead", flag, field, config))
		}
	}
	edit("store", "store", cfg.Store.URL == want.StoreURL)
	edit("data-dir", "store.memory_path and store.path", filepath.Dir(filepath.Dir(cfg.Store.MarkerPath)) == want.DataDir)
	edit("site", "site.name", cfg.Site.Name == o.site || cfg.Site.Name == "")
	edit("reopen-after", "reopen_after under policy.rules", slices.ContainsFunc(cfg.Policy.Rules, o.isReopenRule))
	edit("admin", "people.tokens", slices.ContainsFunc(cfg.Operators.Tokens, func(t access.Token) bool { return t.Name == o.admin }))
	return out
}

// isReopenRule reports whether r is the rule that --reopen-after writes.
func (o initOptions) isReopenRule(r policy.Rule) bool {
	return r.Match == setup.Environments && r.ReopenAfter != nil && *r.ReopenAfter == o.reopenAfter
}

// configFlag returns the words that name the configuration. The installed one needs none.
func configFlag(made setup.Options) []string {
	if made.Dir == packagedDir {
		return nil
	}
	return []string{"-c", made.In(setup.ConfigFile)}
}

func (o initOptions) printNextSteps(out io.Writer, made setup.Options) {
	var as []string
	note := ""
	if made.Owner != nil {
		_, unnamed := user.Lookup(o.user)
		_, missing := exec.LookPath("runuser") // as in the image
		if unnamed == nil && missing == nil {
			as = []string{"runuser", "-u", o.user, "--"}
		} else {
			note = "   # as user " + o.user
		}
	}
	command := func(name string) {
		words := slices.Concat(as, []string{"forgeyard-authority", name}, configFlag(made))
		fmt.Fprintf(out, "  %s%s\n", defaultpath.CommandLine(words...), note)
	}
	fmt.Fprint(out, "\nNext:\n")
	addUser := []string{"forgeyard-authority", "add-user", "NAME", "--role", "read,force_release,reservation.manage", "--tenant", "acme"}
	addUser = append(addUser, configFlag(made)...)
	fmt.Fprintf(out, "  %s   # for each operator\n", defaultpath.CommandLine(addUser...))
	if made.StoreURL != "" {
		command("migrate")
	}
	if made.Dir == packagedDir && made.Owner != nil && o.user == packagedUser {
		fmt.Fprint(out, "  systemctl enable --now forgeyard-authority\n")
	} else {
		command("serve")
	}
	if operator := made.In("operator.yaml"); operator != defaultpath.SystemConfig {
		fmt.Fprintf(out, "  export %s\n", defaultpath.CommandLine(defaultpath.ConfigVariable+"="+operator))
	}
	fmt.Fprint(out, "  forgeyard status\n")
	printSidecarSteps(out, made.Dir)
}

func printSidecarSteps(out io.Writer, dir string) {
	fmt.Fprint(out, "  forgeyard token create --tenant acme --join-line   # prints the line that joins a runner\n")
	if dir != packagedDir { // the join line needs the package; this way finds ca.pem in dir
		fmt.Fprintf(out, "  forgeyard token create --tenant acme | %s %s   # or a sidecar here, without systemd\n",
			defaultpath.CommandLine("forgeyard-sidecar", "init", "--dir", dir), defaultpath.CatchAllFlag)
	}
	fmt.Fprintf(out, "\nThen fence a script on the runner:\n  forgeyard run %s\n", defaultpath.CommandLine(defaultpath.FirstRunArguments("acme")...))
}
