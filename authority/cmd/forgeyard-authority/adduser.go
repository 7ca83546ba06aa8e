package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/shared/scope"
)

// rolePrefix begins every role, so --role may leave it out.
const rolePrefix = "concurrency."

// addUserOptions are add-user's flags.
type addUserOptions struct {
	config, tokenFile string
	roles, tenants    []string
}

func newAddUserCommand() *cobra.Command {
	var o addUserOptions
	cmd := &cobra.Command{
		Use: "add-user NAME", Short: "Create a bearer token for an operator or a script", Args: cobra.ExactArgs(1),
		Long: "Create a bearer token, write it to a new file, and add its hash to people.tokens in the\n" +
			"configuration. The token works after a reload. With several replicas, copy the new entry\n" +
			"to each of them. To revoke the token, delete its entry and reload.",
		Example: "  forgeyard-authority add-user kim --role read,force_release --tenant acme --token-file kim.token",
		RunE:    func(cmd *cobra.Command, args []string) error { return o.addUser(cmd.OutOrStdout(), args[0]) },
	}
	f := cmd.Flags()
	f.StringVarP(&o.config, "config", "c", filepath.Join(packagedDir, setup.ConfigFile), "configuration `file` to change")
	f.StringSliceVar(&o.roles, "role", nil, "`roles`, separated by commas: "+listRoles()+" (required)")
	f.StringSliceVar(&o.tenants, "tenant", nil, "`tenants` that the roles apply to, separated by commas, or '*' for all (required)")
	f.StringVar(&o.tokenFile, "token-file", "", "new `file` for the token (required)")
	for _, name := range []string{"role", "tenant", "token-file"} {
		_ = cmd.MarkFlagRequired(name)
	}
	return cmdline.StrictUsage(cmd)
}

func listRoles() string {
	var names []string
	for _, r := range access.Roles() {
		names = append(names, strings.TrimPrefix(string(r), rolePrefix))
	}
	return strings.Join(names, ", ")
}

func (o addUserOptions) addUser(out io.Writer, name string) error {
	var roles []access.Role
	for _, text := range o.roles {
		role := access.Role(rolePrefix + strings.TrimPrefix(text, rolePrefix))
		if !slices.Contains(access.Roles(), role) {
			return cmdline.Usagef("--role %q: must be one of %s", text, listRoles())
		}
		roles = append(roles, role)
	}
	if err := o.checkArguments(name); err != nil {
		return err
	}
	switch err := setup.AddUser(o.config, o.tokenFile, name, roles, o.tenants); {
	case errors.Is(err, setup.ErrUserExists):
		return fmt.Errorf("%w: to replace it, delete its entry in people.tokens first", err)
	case errors.Is(err, fs.ErrExist):
		return fmt.Errorf("--token-file %q: exists, and is not overwritten: name a new file", o.tokenFile)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: run this command as root", err)
	case err != nil:
		return err
	}
	fmt.Fprintf(out, "The token of %s is in %s, and its hash in %s.\n\nNext:\n  systemctl reload forgeyard-authority   # or send it SIGHUP\n", name, o.tokenFile, o.config)
	return nil
}

// checkArguments also rejects the empty values of unset shell variables.
func (o addUserOptions) checkArguments(name string) error {
	if strings.TrimSpace(name) == "" || len(o.roles) == 0 || len(o.tenants) == 0 || o.tokenFile == "" {
		return cmdline.Usagef("NAME, --role, --tenant and --token-file must not be empty")
	}
	if name != strings.TrimSpace(name) || !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return cmdline.Usagef("NAME %q: must be visible text without a space at its start or end", name)
	}
	if o.tokenFile == "-" {
		return cmdline.Usagef(`--token-file "-": must name a file, because the token is never printed`)
	}
	for _, tenant := range o.tenants {
		if invalid, ok := errors.AsType[*scope.InvalidError](scope.CheckTenant(tenant)); ok && tenant != access.AllTenants {
			return cmdline.Usagef("--tenant %q: %s", tenant, invalid.Allowed)
		}
	}
	return nil
}
