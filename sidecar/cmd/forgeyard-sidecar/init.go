package main

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/places"
	"github.com/forgeyard/concurrency/shared/textfile"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/process/resethook"
	"github.com/forgeyard/concurrency/sidecar/internal/setup"
)

// The paths and the group of the packaged unit.
const (
	packagedDir   = "/etc/forgeyard"
	packagedData  = "/var/lib/forgeyard-sidecar"
	packagedGroup = "forgeyard"
)

type initOptions struct {
	dir, node, caFile string
	hosts, providers  []string
	devices           bool
}

func newInitCommand() *cobra.Command {
	var o initOptions
	cmd := &cobra.Command{
		Use: "init", Short: "Set up a new sidecar, with a join token from standard input", Args: rejectTokenArgument,
		Long: "Read a join token from standard input, and write it with sidecar.yaml and the CA certificate.\n" +
			"The sidecar enrols with the token when it first starts. init overwrites no configuration,\n" +
			"except the unchanged one of the package.",
		Example: "  forgeyard token create --tenant acme | forgeyard-sidecar init --provider plans=https://plans.internal\n" +
			"  forgeyard-sidecar init --authority authority.example.com --ca-file ca.pem < join.token",
		RunE: func(cmd *cobra.Command, _ []string) error { return o.writeFiles(cmd.InOrStdin(), cmd.OutOrStdout()) },
	}
	f := cmd.Flags()
	f.StringSliceVar(&o.hosts, "authority", []string{"localhost"}, "`hosts` of the authority's replicas, separated by commas. The ports are 7400 and 7401")
	f.StringArrayVar(&o.providers, "provider", nil, providerFlagHelp)
	f.StringVar(&o.caFile, "ca-file", "", "`file` with the CA certificate of the authority (default: ca.pem in --dir)")
	f.StringVar(&o.node, "node", "", "unique `name` of this node (default: the short host name)")
	f.StringVar(&o.dir, "dir", packagedDir, "`directory` for the files. Any other than the default also gets the sidecar's data")
	f.BoolVar(&o.devices, "devices", false, "install the systemd drop-in that lets reset hooks use serial ports, USB, home directories, Node.js and adb")
	return cmdline.StrictUsage(cmd)
}

func (o initOptions) writeFiles(in io.Reader, out io.Writer) error {
	want, err := o.toSetupOptions()
	if err != nil {
		return err
	}
	cfg, err := checkRenderedConfig(want)
	if err != nil {
		return err
	}
	if want.JoinToken, err = readJoinToken(in); err != nil {
		return err
	}
	if want.CA, err = readCA(cmp.Or(o.caFile, want.In(setup.CAFile))); err != nil {
		return err
	}
	start := places.CommandLine("forgeyard-sidecar", "run", "-c", want.In(setup.ConfigFile))
	if want.Dir == packagedDir {
		start = "systemctl enable --now forgeyard-sidecar"
		if want.Group, err = lookupServiceGroup(); err != nil {
			return err
		}
	}
	switch err := o.installService(want); {
	case errors.Is(err, setup.ErrExists):
		return fmt.Errorf("%w: move it away, or name another --dir", err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: run this command as root, or name another --dir", err)
	case err != nil:
		return err
	}
	if o.devices {
		fmt.Fprintf(out, "Reset hooks may use devices: %s is installed.\n", dropInLink)
	}
	run := []string{"forgeyard", "run"}
	if cfg.Socket() != places.UnitSocket {
		run = append(run, "--socket", cfg.Socket())
	}
	run = append(run, "--scope", "acme/environment:prod", "--wait", "1m", "--", "sh", "-c", cfg.FirstCommand())
	fmt.Fprintf(out, "The sidecar of node %s is set up in %s.\n\nNext, before the join token expires:\n  %s\n  %s\n", want.Node, want.Dir, start, places.CommandLine(run...))
	return nil
}

// installService links the drop-in last, so that an init that is rejected leaves the sandbox as it is.
func (o initOptions) installService(want setup.Options) error {
	if !o.devices {
		return setup.Write(want)
	}
	if err := checkDropIn(resethook.DropIn, dropInLink); err != nil {
		return err
	}
	err := setup.Write(want)
	if errors.Is(err, setup.ErrExists) {
		return fmt.Errorf("to add only the drop-in, follow the steps in %s. %w", resethook.DropIn, err)
	}
	if err != nil {
		return err
	}
	if err := linkDropIn(resethook.DropIn, dropInLink); err != nil {
		return fmt.Errorf("the sidecar is set up without the drop-in, and %s says how to add it: %w", resethook.DropIn, err)
	}
	return nil
}

// toSetupOptions checks the flags and completes them.
func (o initOptions) toSetupOptions() (setup.Options, error) {
	if o.dir == "" {
		return setup.Options{}, cmdline.Usagef(`--dir "": must name a folder`)
	}
	dir, err := filepath.Abs(o.dir)
	if err != nil {
		return setup.Options{}, err
	}
	host, _ := os.Hostname() // without one, the check of the name asks for it
	host, _, _ = strings.Cut(strings.ToLower(host), ".")
	want := setup.Options{Dir: dir, DataDir: filepath.Join(dir, "sidecar"), Node: cmp.Or(o.node, host), Hosts: o.hosts}
	if dir == packagedDir {
		want.DataDir, want.Socket = packagedData, places.UnitSocket
	}
	if o.devices && dir != packagedDir {
		return want, cmdline.Usagef("--devices is for the systemd unit, which reads %s: leave out --devices or --dir", packagedDir)
	}
	if len(o.hosts) == 0 {
		return want, cmdline.Usagef(`--authority "": must name a host`)
	}
	for _, host := range o.hosts {
		if host == "" || strings.ContainsAny(host, ":/@ ") && net.ParseIP(host) == nil {
			return want, cmdline.Usagef("--authority %q: must be a host name or an IP address. For other ports than 7400 and 7401, edit the file afterwards", proxy.RedactURL(host))
		}
	}
	for i, text := range o.providers {
		name, url, ok := strings.Cut(text, "=")
		if !ok || strings.Contains(name, "://") { // a URL may contain a password, so it is not repeated
			return want, cmdline.Usagef("--provider number %d: must be NAME=URL, for example plans=https://plans.internal", i+1)
		}
		want.Providers = append(want.Providers, setup.Provider{Name: name, URL: url})
	}
	return want, nil
}

// checkRenderedConfig reads the configuration as the sidecar will.
func checkRenderedConfig(want setup.Options) (sidecar.Config, error) {
	cfg := sidecar.DefaultConfig()
	text, err := want.RenderConfig()
	if err == nil {
		err = conffile.Parse(&cfg, text)
	}
	if err == nil {
		err = cfg.Validate()
	}
	if err != nil {
		return cfg, cmdline.Usagef("check --node, --provider and --dir, which give an invalid configuration: %w", err)
	}
	return cfg, nil
}

func readJoinToken(in io.Reader) (string, error) {
	missing := cmdline.Usagef("standard input must be one join token: pipe the output of `forgeyard token create --tenant TENANT` into this command")
	if f, ok := in.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode()&fs.ModeCharDevice != 0 {
			return "", missing // reading a terminal would look like a hang
		}
	}
	text, err := io.ReadAll(in)
	if err == nil {
		text, err = textfile.Text(text)
	}
	if err != nil {
		return "", fmt.Errorf("read the join token from standard input: %w", err)
	}
	words := strings.Fields(string(text))
	if len(words) != 1 {
		return "", missing
	}
	return words[0], nil
}

// readCA reads the file once, because it may be a pipe.
func readCA(path string) ([]byte, error) {
	text, err := textfile.ReadPEM(path)
	switch {
	case err != nil:
	case bytes.Contains(text, []byte("PRIVATE KEY-----")):
		err = fmt.Errorf("%s has a private key, and every user could read its copy", path)
	case !x509.NewCertPool().AppendCertsFromPEM(text):
		err = fmt.Errorf("%s has no certificate", path)
	default:
		return text, nil
	}
	return nil, fmt.Errorf("%w: copy ca.pem from the authority, and name it with --ca-file", err)
}

func lookupServiceGroup() (*int, error) {
	group, err := user.LookupGroup(packagedGroup)
	if err != nil {
		return nil, fmt.Errorf("%w: install the package or run `make install`, or name another --dir", err)
	}
	id, err := strconv.Atoi(group.Gid)
	return &id, err
}

// rejectTokenArgument does not print the argument, which may be the token.
func rejectTokenArgument(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("`%s` takes no argument: pass the join token on standard input", c.CommandPath())
	}
	return nil
}
