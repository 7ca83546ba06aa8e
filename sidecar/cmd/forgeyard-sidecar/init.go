package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/process/resethook"
	"github.com/forgeyard/concurrency/sidecar/internal/setup"
)

// The paths and the group of the packaged unit.
const (
	packagedDir    = "/etc/forgeyard"
	packagedConfig = packagedDir + "/" + setup.ConfigFile
	packagedData   = "/var/lib/forgeyard-sidecar"
	packagedGroup  = "forgeyard"
)

type initOptions struct {
	dir, node, user     string
	caFile, fingerprint string
	hosts, providers    []string
	ports               string
	devices, start      bool
	allowsSudo          bool
}

const initLong = `Read a join token from standard input, and write it with sidecar.yaml and the CA certificate.
` + "`forgeyard token create --join-line`" + ` prints the whole command.

With --start, init enrols the node first, so a rejected token changes nothing. It then starts
the systemd unit, and waits until the sidecar has connected. Without --start, the sidecar
enrols when it first starts.

init overwrites no configuration, except the unchanged one of the package. With --start, it also
replaces one in its own layout, unless that sidecar is connected.

On a machine that is set up, init with only --user and --allow-sudo lists that user, and needs no token.`

func newInitCommand() *cobra.Command {
	var o initOptions
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Set up a new sidecar, with a join token from standard input",
		Long:  initLong,
		Args:  rejectTokenArgument,
		Example: "  echo TOKEN | forgeyard-sidecar init --authority authority.example.com --ca-fingerprint sha256:... --start --user ci\n" +
			"  forgeyard-sidecar init --authority authority.example.com --ca-file ca.pem < join.token",
		RunE: func(cmd *cobra.Command, _ []string) error { return o.setUpSidecar(cmd) },
	}
	f := cmd.Flags()
	f.StringSliceVar(&o.hosts, "authority", []string{"localhost"}, "`hosts` of the authority's replicas, separated by commas")
	f.StringVar(&o.ports, "ports", "7400,7401", "the authority's two `ports`: for sidecars, and of the operator API")
	f.StringArrayVar(&o.providers, "provider", nil, providerFlagHelp)
	f.StringVar(&o.caFile, "ca-file", "", "`file` with the CA certificate of the authority (default: ca.pem in --dir)")
	f.StringVar(&o.fingerprint, "ca-fingerprint", "", "fetch the CA certificate from the authority, and trust it only if it has this `hash`")
	f.StringVar(&o.node, "node", "", "unique `name` of this node (default: the short host name)")
	f.StringVar(&o.user, "user", "", "`name` of the user of your jobs. The systemd unit runs as this user, and serves no other but root")
	f.BoolVar(&o.allowsSudo, "allow-sudo", false, "let the fenced jobs of --user use sudo. That can give the user root where sudo, or a command that it allows, trusts the network")
	f.BoolVar(&o.start, "start", false, "enrol the node, enable and start the systemd unit, and wait until it has connected")
	f.StringVar(&o.dir, "dir", packagedDir, "`directory` for the files. Any other than the default also gets the sidecar's data")
	f.BoolVar(&o.devices, "devices", false, "install the systemd drop-in that lets reset hooks use serial ports, USB, home directories, Node.js and adb")
	return cmd
}

func (o initOptions) setUpSidecar(cmd *cobra.Command) error {
	ctx, out := cmd.Context(), cmd.OutOrStdout()
	want, err := o.toSetupOptions()
	if err != nil {
		return err
	}
	if err := o.checkFlags(ctx, want.Dir, cmd.Flags().Changed); err != nil {
		return err
	}
	asksOnlyForSudo := o.allowsSudo && cmd.Flags().NFlag() == 2 // the other flag is --user
	if asksOnlyForSudo && errors.Is(want.CheckWritable(), setup.ErrExists) {
		if err := allowSudo(ctx, out, o.user); err != nil {
			return err
		}
		fmt.Fprintln(out, "This machine is already set up, so nothing else was changed.")
		return nil
	}
	if err := checkRenderedConfig(want); err != nil {
		return err
	}
	if want.JoinToken, err = readJoinToken(cmd.InOrStdin()); err != nil {
		return err
	}
	if want.CA, err = o.obtainCA(ctx, cmd.ErrOrStderr(), want); err != nil {
		return err
	}
	if want.Dir == packagedDir {
		if want.Group, err = lookupServiceGroup(); err != nil {
			return err
		}
	}
	if o.start {
		return o.joinAndStart(ctx, out, want)
	}
	if err := o.checkFiles(want); err != nil {
		return err
	}
	if err := o.installFiles(ctx, out, want); err != nil {
		return addFileAdvice(err)
	}
	o.printStartCommand(out, want)
	o.printFirstRun(out, want, nil)
	return nil
}

// fingerprintFormat is that of identity.Fingerprint.
var fingerprintFormat = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

// checkFlags checks the flags that are not part of the configuration. given reports whether a flag was given.
func (o initOptions) checkFlags(ctx context.Context, dir string, given func(flag string) bool) error {
	for flag, isSet := range map[string]bool{"devices": o.devices, "start": o.start, "user": o.user != ""} {
		if isSet && dir != packagedDir {
			return cmdline.Usagef("--%s is for the systemd unit, which reads %s: leave out --%[1]s or --dir", flag, packagedDir)
		}
	}
	if given("ca-fingerprint") && !fingerprintFormat.MatchString(o.fingerprint) { // the value may be a misplaced token
		return cmdline.Usagef("--ca-fingerprint: must be sha256: and 64 of 0-9 and a-f. Copy the whole line of `forgeyard token create --join-line`")
	}
	if o.fingerprint != "" && o.caFile != "" {
		return cmdline.Usagef("--ca-fingerprint and --ca-file both name the CA: leave out one of them")
	}
	if given("user") {
		if _, err := lookupUserID(ctx, o.user); err != nil {
			return err
		}
	}
	if o.allowsSudo {
		if o.user == "" {
			return cmdline.Usagef("--allow-sudo needs --user: name the user of your jobs")
		}
		if _, err := readSudoList(); err != nil {
			return err
		}
	}
	if o.start {
		return checkCanStart()
	}
	return nil
}

// obtainCA returns the authority's CA as PEM. It warns of hosts that have failed while another has responded.
func (o initOptions) obtainCA(ctx context.Context, warnings io.Writer, want setup.Options) ([]byte, error) {
	if o.fingerprint == "" {
		return readCA(cmp.Or(o.caFile, want.In(setup.CAFile)))
	}
	ca, failures := want.FetchCA(ctx, o.fingerprint)
	if ca == nil {
		const proxyAdvice = "\nIf a proxy ends TLS at this address, let it pass TCP through"
		err := errors.Join(failures...)
		advice := "Check that the authority runs, and that this machine reaches it under that name. Then repeat the command" + proxyAdvice
		if errors.Is(err, setup.ErrOtherCA) {
			advice = newLineAdvice + proxyAdvice
		}
		if _, isOtherName := errors.AsType[x509.HostnameError](err); isOtherName {
			advice = "Give --authority a name of that certificate. To add a name, an administrator runs `forgeyard-authority ca renew-server --host NAMES`"
		}
		return nil, fmt.Errorf("the authority was not verified, so the token was not sent, and nothing was changed:\n%w\n%s", err, advice)
	}
	for _, failure := range failures {
		fmt.Fprintf(warnings, "Warning: %v. Unless that is a replica that is down, remove it from authority.addresses in %s.\n", failure, want.In(setup.ConfigFile))
	}
	return ca, nil
}

// checkFiles rejects what installFiles would not overwrite, so that a rejected init changes nothing.
func (o initOptions) checkFiles(want setup.Options) error {
	err := want.CheckWritable()
	if errors.Is(err, setup.ErrExists) && o.devices {
		err = fmt.Errorf("to add only the drop-in, follow the steps in %s. %w", resethook.DropIn, err)
	}
	if errors.Is(err, setup.ErrExists) && o.start {
		return fmt.Errorf("%w, because this machine is already set up in another way. Nothing was changed. To set it up anew, move that file away", err)
	}
	if err == nil && o.devices {
		err = checkDropIn(resethook.DropIn, dropInLink)
	}
	return addFileAdvice(err)
}

func addFileAdvice(err error) error {
	switch {
	case errors.Is(err, setup.ErrExists):
		return fmt.Errorf("%w: move it away, or name another --dir", err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: run this command as root, or name another --dir", err)
	}
	return err
}

// installFiles writes the configuration last, so that it can be repeated after a failure.
func (o initOptions) installFiles(ctx context.Context, out io.Writer, want setup.Options) error {
	if o.allowsSudo {
		if err := allowSudo(ctx, out, o.user); err != nil {
			return err
		}
	}
	if o.devices {
		if err := linkDropIn(resethook.DropIn, dropInLink); err != nil {
			return err
		}
	}
	if o.user != "" {
		if err := writeUserDropIn(userDropIn, o.user); err != nil {
			return err
		}
	}
	return setup.Write(want)
}

func (o initOptions) printStartCommand(out io.Writer, want setup.Options) {
	start := defaultpath.CommandLine("forgeyard-sidecar", "run", "-c", want.In(setup.ConfigFile))
	if want.Dir == packagedDir {
		start = "systemctl enable --now " + unitName
	}
	fmt.Fprintf(out, "The sidecar of node %s is set up in %s.\n\nNext, before the join token expires:\n  %s\n", want.Node, want.Dir, start)
}

// printFirstRun says how to fence a script. tenants is empty unless this call has enrolled the node.
func (o initOptions) printFirstRun(out io.Writer, want setup.Options, tenants []string) {
	run := []string{"forgeyard", "run"}
	needsConfine := want.Dir != packagedDir // without the package, forgeyard-enter may lack its capabilities
	if needsConfine {
		run = append(run, "--confine", "--socket", sidecar.Config{DataDir: want.DataDir}.Socket())
	}
	tenant := "acme"
	if len(tenants) > 0 {
		tenant = tenants[0]
	}
	run = append(run, defaultpath.FirstRunArguments(tenant)...)
	who := ""
	if want.Dir == packagedDir {
		who = ", as " + cmp.Or(o.user, "root")
	}
	fmt.Fprintf(out, "\nTo fence a script%s:\n  %s\n", who, defaultpath.CommandLine(run...))
	if needsConfine {
		fmt.Fprintln(out, "\n"+defaultpath.WhyConfine)
	}
	if o.start && o.user == "" {
		fmt.Fprintln(out, "\nIf your jobs run as another user, repeat the command with --user NAME.")
	}
	if needsConfine && len(want.Providers) == 0 {
		fmt.Fprintf(out, "\nA confined job reaches only providers. To allow every host, add {name: all, url: \"connect://*\"} to providers in %s.\n", want.In(setup.ConfigFile))
	}
	if o.devices {
		fmt.Fprintf(out, "\nReset hooks may use devices: %s is installed.\n", dropInLink)
	}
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
		want.DataDir, want.Socket = packagedData, defaultpath.UnitSocket
	}
	want.NodePort, want.OperatorPort, _ = strings.Cut(o.ports, ",")
	if !isPort(want.NodePort) || !isPort(want.OperatorPort) {
		return want, cmdline.Usagef("--ports %q: must be the port for sidecars and that of the operator API, such as 7400,7401", o.ports)
	}
	if len(o.hosts) == 0 {
		return want, cmdline.Usagef(`--authority "": must name a host`)
	}
	for _, host := range o.hosts {
		if host == "" || strings.ContainsAny(host, ":/@ ") && net.ParseIP(host) == nil {
			return want, cmdline.Usagef("--authority %q: must be a host name or an IP address. For other ports than 7400 and 7401, give --ports", proxy.RedactURL(host))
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

func isPort(text string) bool {
	port, err := strconv.ParseUint(text, 10, 16)
	return err == nil && port > 0
}

// checkRenderedConfig reads the configuration as the sidecar will.
func checkRenderedConfig(want setup.Options) error {
	cfg := sidecar.DefaultConfig()
	text, err := want.RenderConfig()
	if err == nil {
		err = conffile.Parse(&cfg, text)
	}
	if err == nil {
		err = cfg.Validate()
	}
	if err != nil {
		return cmdline.Usagef("check --node, --provider and --dir, which give an invalid configuration: %w", err)
	}
	return nil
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
	return nil, fmt.Errorf("%w: copy ca.pem from the authority, and name it with --ca-file. Or use the line of `forgeyard token create --join-line`", err)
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
