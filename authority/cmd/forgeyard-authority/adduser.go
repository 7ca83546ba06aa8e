package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/auth/certs"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// rolePrefix begins every role, so --role may leave it out.
const rolePrefix = "concurrency."

// addUserOptions are add-user's flags.
type addUserOptions struct {
	config, tokenFile string
	roles, tenants    []string
	isTokenOnly       bool         // --token-file was given
	sudoCaller        *setup.Owner // nil without sudo
}

func newAddUserCommand(environ []string) *cobra.Command {
	o := addUserOptions{sudoCaller: findSudoCaller(environ)}
	cmd := &cobra.Command{
		Use:   "add-user NAME",
		Short: "Add an operator or a script, with a token of its own",
		Args:  cobra.ExactArgs(1),
		Long: "Create a bearer token, and add its hash to people.tokens in the configuration. Write\n" +
			"NAME.yaml with the authority's address, its CA and the token. The operator saves that\n" +
			"file as ~/.forgeyard.yaml, on any machine. With --token-file, write only the token.\n\n" +
			"A running authority accepts the token after a reload. With several replicas, copy the new\n" +
			"entry to each of them. To revoke the token, delete its entry and reload.",
		Example: "  forgeyard-authority add-user kim --role read,force_release --tenant acme\n" +
			"  forgeyard-authority add-user exporter --role read --tenant acme --token-file exporter.token",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.isTokenOnly = cmd.Flags().Changed("token-file")
			return o.addUser(cmd.OutOrStdout(), args[0])
		},
	}
	f := cmd.Flags()
	f.StringVarP(&o.config, "config", "c", packagedConfig, "configuration `file` to change")
	f.StringSliceVar(&o.roles, "role", nil, "`roles`, separated by commas: "+listRoles()+" (required)")
	f.StringSliceVar(&o.tenants, "tenant", nil, "`tenants` that the roles apply to, separated by commas, or '*' for all (required)")
	f.StringVar(&o.tokenFile, "token-file", "", "new `file` for the token alone, in place of NAME.yaml")
	for _, name := range []string{"role", "tenant"} {
		_ = cmd.MarkFlagRequired(name)
	}
	return cmd
}

// findSudoCaller returns the user who has started this command with sudo. They have to copy the operator's file.
func findSudoCaller(environ []string) *setup.Owner {
	for _, variable := range environ {
		text, found := strings.CutPrefix(variable, "SUDO_UID=")
		if uid, err := strconv.Atoi(text); found && err == nil && os.Geteuid() == 0 {
			return &setup.Owner{UID: uid, GID: -1} // the group stays
		}
	}
	return nil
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
	user := setup.User{Name: name, Roles: roles, Tenants: o.tenants, File: cmp.Or(o.tokenFile, name+".yaml")}
	var err error
	if !o.isTokenOnly {
		user.FileOwner = o.sudoCaller
		user.Endpoint, err = readEndpoint(o.config)
	}
	if err == nil {
		err = setup.AddUser(o.config, user)
	}
	if err != nil {
		return o.addAdvice(err, user.File)
	}
	o.printNextSteps(out, user)
	return nil
}

func (o addUserOptions) addAdvice(err error, file string) error {
	switch {
	case errors.Is(err, setup.ErrUserExists):
		return fmt.Errorf("%w: to replace it, delete its entry in people.tokens first", err)
	case errors.Is(err, fs.ErrExist) && o.isTokenOnly:
		return fmt.Errorf("--token-file %q: exists, and is not overwritten: name a new file", file)
	case errors.Is(err, fs.ErrExist):
		return fmt.Errorf("%s exists, and is not overwritten: move it away, or run this command in another directory", file)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: run this command as root", err)
	}
	return err
}

// readEndpoint finds out from the authority's files how another machine reaches it.
func readEndpoint(config string) (*setup.Endpoint, error) {
	cfg := authority.DefaultConfig()
	if err := conffile.Load(&cfg, conffile.Sources{Path: config}); err != nil {
		return nil, err
	}
	server, err := identity.LoadPair(cfg.TLS.Certificate, cfg.TLS.Key)
	if err != nil {
		return nil, err
	}
	_, port, err := net.SplitHostPort(cfg.Listen.OperatorAPI)
	if err != nil {
		return nil, fmt.Errorf("listen.people in %s: %w", config, err)
	}
	host := "localhost"
	if remote := certs.ListRemoteHosts(server.Leaf); len(remote) > 0 {
		host = remote[0]
	}
	endpoint := &setup.Endpoint{Address: net.JoinHostPort(host, port)}
	if cfg.Dashboard.Enabled {
		endpoint.Dashboard = cmp.Or(cfg.Dashboard.URL, "https://"+endpoint.Address)
	}
	endpoint.CA, err = certs.EncodeServerRoots(server, cfg.TLS.CA)
	return endpoint, err
}

func (o addUserOptions) printNextSteps(out io.Writer, user setup.User) {
	if o.isTokenOnly {
		fmt.Fprintf(out, "The token of %s is in %s, and its hash in %s.\n\nNext:\n  systemctl reload forgeyard-authority   # or send it SIGHUP\n", user.Name, user.File, o.config)
		return
	}
	fmt.Fprintf(out, "%s lets %s use the authority at %s. Keep it secret: it has the token.\n", user.File, user.Name, user.Endpoint.Address)
	if len(user.Endpoint.CA) == 0 {
		fmt.Fprintln(out, "It has no CA, because this machine lacks that of tls.certificate. Name it under `ca`, unless the operator's system trusts it.")
	}
	fmt.Fprint(out, "\nNext, if the authority already runs:\n  systemctl reload forgeyard-authority   # or send it SIGHUP\n")
	fmt.Fprintf(out, "\nCopy %s to ~/%s on the operator's machine, and run there:\n  forgeyard status\n", user.File, defaultpath.UserConfig)
	if user.Endpoint.Dashboard != "" {
		fmt.Fprintf(out, "\nTo sign in to the dashboard, open %s and paste the value of `token` from that file.\n", user.Endpoint.Dashboard)
	}
}

// checkArguments also rejects the empty values of unset shell variables.
func (o addUserOptions) checkArguments(name string) error {
	lacksGrant := len(o.roles) == 0 || len(o.tenants) == 0
	lacksFile := o.isTokenOnly && o.tokenFile == ""
	if strings.TrimSpace(name) == "" || lacksGrant || lacksFile {
		return cmdline.Usagef("NAME, --role, --tenant and --token-file must not be empty")
	}
	if !o.isTokenOnly && strings.Contains(name, "/") {
		return cmdline.Usagef("NAME %q: cannot name a file: leave out the slash, or give --token-file", name)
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
