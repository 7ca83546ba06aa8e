package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// The default paths and the user of the packages and units.
const (
	packagedDir    = "/etc/forgeyard"
	packagedConfig = packagedDir + "/" + setup.ConfigFile
	packagedData   = "/var/lib/forgeyard-authority"
	packagedUser   = "forgeyard-authority"
)

// formerRecordsWarning takes the data directory and that of the configuration.
const formerRecordsWarning = `
Warning: %[1]s has the records of a former authority, and this one will use them.
Its keys are new, so every node must join again, and forgeyard doctor will report a broken audit chain.
To keep the former authority, restore %[2]s from your backup.
To start empty, move %[1]s and the new files in %[2]s away, and repeat this command.
With Postgres, that needs an empty database too.
`

const reopenNotice = `After a cancel, a crash or a lost runner, an environment waits for %s, and then the next job starts.
The keys reopen_after and reopen_covers say so. Remote work that lasts longer can overlap with the next job.
`

const noReopenNotice = "Without --reopen-after, a cancelled job blocks its environment until a person has checked and reopened it.\n"

// initOptions are init's flags.
type initOptions struct {
	dir, data, store, admin, user, site string
	hosts                               []string
	reopenAfter                         time.Duration
}

func newInitCommand() *cobra.Command {
	o := initOptions{}
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Set up a new authority: certificates, keys, configuration and an admin token",
		Args:  cmdline.NoArgs,
		Long: "Create everything that a new authority needs: a CA, the server certificate, keys, the\n" +
			"configuration, and the token of the first administrator. Then print the next commands.\n\n" +
			"init overwrites nothing. If an authority is already set up, it says so and changes\n" +
			"nothing. Replicas share the files: create them once, with a --host for each replica.",
		Example: "  forgeyard-authority init --host authority.example.com --reopen-after 5m\n" +
			"  forgeyard-authority init --host authority.example.com --reopen-after 5m --store 'postgres:///forgeyard?host=/var/run/postgresql'",
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.OutOrStdout(), cmd.Flags().Changed) },
	}
	f := cmd.Flags()
	f.StringVar(&o.dir, "dir", packagedDir, "directory for configuration, certificates and keys")
	f.StringVar(&o.data, "data-dir", packagedData, "directory for the embedded store and the restore marker file")
	f.StringVar(&o.store, "store", authority.StoreSQLite, "sqlite, or the postgres:// address of a database")
	f.StringSliceVar(&o.hosts, "host", nil, "`name` or address by which sidecars and operators reach this authority; separate several by commas (default: those of this machine)")
	f.StringVar(&o.admin, "admin", "admin", "name of the first administrator, as the audit log shows it")
	f.StringVar(&o.site, "site", "", "`name` of this authority as one of several sites; also creates its key")
	f.DurationVar(&o.reopenAfter, "reopen-after", 0, "how long remote work can outlast its job. After a cancel, a crash or a lost runner, an environment reopens after this `time`, without a check")
	f.StringVar(&o.user, "user", packagedUser, "`name` or number of the service's user, which will own the keys; only root can name another user")
	return cmd
}

// run makes an authority. given reports whether a flag was given.
func (o initOptions) run(out io.Writer, given func(flag string) bool) error {
	want, err := o.toSetupOptions()
	if err != nil {
		return cmdline.Usagef("%w", err)
	}
	err = setup.Make(want)
	if exists, ok := errors.AsType[*setup.ExistsError](err); ok && slices.Contains(exists.Files, setup.ConfigFile) {
		return o.reportExistingSetup(out, want, exists, given)
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("init: %w: run this command as root, or name another --dir and --data-dir", err)
	}
	if err != nil {
		return fmt.Errorf("init: %w", err)
	}
	fmt.Fprintf(out, "The authority is set up in %s.\nIts certificate is valid for %s.\n", want.Dir, want.Hosts)
	if o.reopenAfter > 0 {
		fmt.Fprintf(out, reopenNotice, o.reopenAfter)
	} else {
		fmt.Fprint(out, noReopenNotice)
	}
	if want.HasRecords() {
		fmt.Fprintf(out, formerRecordsWarning, want.DataDir, want.Dir)
	}
	o.printNextSteps(out, want)
	return nil
}

// toSetupOptions checks the flags and completes them.
func (o initOptions) toSetupOptions() (setup.Options, error) {
	var p conffile.Problems
	out := setup.Options{Admin: o.admin, Site: o.site, ReopenAfter: o.reopenAfter, Now: time.Now()}
	var err error
	out.Dir, err = filepath.Abs(o.dir)
	p.Add("--dir", err)
	out.DataDir, err = filepath.Abs(o.data)
	p.Add("--data-dir", err)
	if o.store != authority.StoreSQLite {
		out.StoreURL = o.store
		if !strings.HasPrefix(o.store, "postgres://") && !strings.HasPrefix(o.store, "postgresql://") {
			p.Addf("--store", "must be sqlite, or an address that starts with postgres://")
		}
	}
	if strings.TrimSpace(o.admin) == "" {
		p.Addf("--admin", "%q: must be a name", o.admin)
	}
	p.Add("--site", checkSiteFlag(o.site))
	rule := policy.Rule{Match: setup.Environments, ReopenAfter: &o.reopenAfter}
	for _, problem := range (policy.Config{Rules: []policy.Rule{rule}}).Problems() {
		p.Addf("--reopen-after", "%s", problem.Text)
	}
	hosts := o.hosts
	if len(hosts) == 0 {
		hosts = machineHosts()
	}
	out.Hosts, err = setup.ParseHosts(hosts)
	p.Add("--host", err)
	out.Owner, err = lookupFileOwner(o.user)
	p.Add("--user", err)
	return out, p.Err()
}

// machineHosts are the names and addresses that others may know this machine by.
func machineHosts() []string {
	var out []string
	if name, err := os.Hostname(); err == nil && name != "localhost" {
		if _, err := setup.ParseHosts([]string{name}); err == nil { // others cannot use it otherwise
			out = append(out, name)
		}
	}
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return out // the name may do
	}
	for _, a := range addresses {
		if network, ok := a.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			out = append(out, network.IP.String())
		}
	}
	return out
}

// lookupFileOwner finds the service's user. It returns nil unless the process is root, so the
// caller keeps the files.
func lookupFileOwner(name string) (*setup.Owner, error) {
	if os.Geteuid() != 0 {
		current, err := user.Current()
		if name != packagedUser && name != strconv.Itoa(os.Geteuid()) && (err != nil || current.Username != name) {
			return nil, fmt.Errorf("%q: only root can give files to another user", name)
		}
		return nil, nil
	}
	u, err := user.Lookup(name)
	if number, notANumber := strconv.ParseUint(name, 10, 31); err != nil && notANumber == nil {
		if u, err = user.LookupId(name); err != nil { // containers run as users that have no name
			return &setup.Owner{UID: int(number), GID: int(number)}, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: make it with `useradd --system --no-create-home --shell /usr/sbin/nologin %s`, or name another one", err, name)
	}
	uid, err := strconv.Atoi(u.Uid)
	if err != nil {
		return nil, err
	}
	gid, err := strconv.Atoi(u.Gid)
	return &setup.Owner{UID: uid, GID: gid}, err
}
