package cluster

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	mrand "math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// Serving configures an authority as in production: `serve` with a file.
type Serving struct {
	PostgresURL string // empty: the embedded store
	ListenURL   string // past the pooler that PostgresURL leads through
	Policy      map[string]any
	Timing      map[string]any // of the authority; nil: its defaults
	Replica     int            // the number of the replica; 0 is the first
	Of          *Authority     // the first replica, whose keys later ones share
	Address     net.IP         // beside loopback, where other hosts reach it
	Site        string         // its name as a site; empty: it is none
	More        map[string]any // further sections of the configuration
}

// SiteDownFor is how long a site must have been down before a take-over: the least that is allowed.
const SiteDownFor = 10 * time.Second

// ServeAuthority starts an authority that listens for nodes on every address
// of this machine's loopback, so that one sidecar's path to it can be cut
// alone: 127.0.0.2 is in its certificate too.
func ServeAuthority(ctx context.Context, opts Options, c Serving) (*Authority, error) {
	a := &Authority{opts: opts, replica: c.Replica}
	if err := os.MkdirAll(a.dir(), 0o700); err != nil {
		return nil, fmt.Errorf("serve authority: %w", err)
	}
	if err := a.writeConfig(c); err != nil {
		return nil, fmt.Errorf("serve authority: %w", err)
	}
	return a, a.migrateAndStart(ctx)
}

func (a *Authority) writeConfig(c Serving) error {
	ports, err := a.freePorts()
	if err != nil {
		return err
	}
	a.Nodes = "127.0.0.1:" + ports[0]
	a.OperatorAPI = "127.0.0.1:" + ports[1]
	a.Ops = "127.0.0.1:" + ports[2]
	if err := a.writeKeys(c.Of, c.Address); err != nil {
		return err
	}
	token, err := os.ReadFile(a.AdminTokenFile)
	if err != nil {
		return err
	}
	store := map[string]any{"kind": "sqlite", "path": filepath.Join(a.StoreDir(), "authority.db")}
	if c.PostgresURL != "" {
		store = map[string]any{"kind": "postgres", "url": c.PostgresURL, "listen_url": c.ListenURL}
	}
	store["memory_path"] = filepath.Join(a.MarkerDir(), "outside.db")
	if err := errors.Join(os.MkdirAll(a.StoreDir(), 0o700), os.MkdirAll(a.MarkerDir(), 0o700)); err != nil {
		return err
	}
	hash := sha256.Sum256(token)
	file := func(name string) string { return filepath.Join(a.dir(), name) }
	config := map[string]any{
		"store":            store,
		"listen":           map[string]any{"nodes": "0.0.0.0:" + ports[0], "people": a.OperatorAPI, "ops": a.Ops},
		"tls":              map[string]any{"certificate": file("server.pem"), "key": file("server-key.pem"), "ca": file("ca.pem")},
		"signing":          map[string]any{"key_file": file("signing.pem")},
		"receipt_key_file": file("receipt.key"), "policy": c.Policy, "log": map[string]any{"format": "console"},
		"people": map[string]any{"tokens": []any{map[string]any{
			"name": "admin", "sha256": hex.EncodeToString(hash[:]), "roles": []string{"concurrency.admin"}, "tenants": []string{"*"},
		}}},
	}
	if c.Site != "" {
		config["site"] = a.SiteSection(c.Site)
	}
	maps.Copy(config, c.More)
	if c.Timing != nil {
		config["timing"] = c.Timing
	}
	return writeYAML(file("authority.yaml"), config)
}

// StoreDir has the files of the embedded store of a served authority.
func (a *Authority) StoreDir() string { return filepath.Join(a.dir(), "store") }

// MarkerDir has what a served authority remembers outside its database.
func (a *Authority) MarkerDir() string { return filepath.Join(a.dir(), "memory") }

// SiteSection is the section `site` that makes a served authority a site of this name.
func (a *Authority) SiteSection(name string) map[string]any {
	return map[string]any{"name": name, "key_file": filepath.Join(a.dir(), "site.pem"), "down_for": SiteDownFor.String()}
}

// writeKeys makes the CA, the server's certificate, the receipt key and the files
// for users; a later replica copies what it shares with the first.
func (a *Authority) writeKeys(of *Authority, address net.IP) error {
	file := func(name string) string { return filepath.Join(a.dir(), name) }
	a.CA = file("ca.pem")
	a.AdminTokenFile = file("admin.token")
	a.OperatorConfig = file("operator.yaml")
	if of != nil {
		a.ca = of.ca
		for _, name := range []string{"ca.pem", "ca-key.pem", "server.pem", "server-key.pem", "receipt.key", "signing.pem", "site.pem", "admin.token"} {
			text, err := os.ReadFile(filepath.Join(of.dir(), name))
			if err != nil {
				return err
			}
			if err := os.WriteFile(file(name), text, 0o600); err != nil {
				return err
			}
		}
		return writeYAML(a.OperatorConfig, map[string]any{"address": a.OperatorAPI, "ca": a.CA, "token_file": a.AdminTokenFile})
	}
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	if err != nil {
		return err
	}
	addresses := []net.IP{net.IPv4(127, 0, 0, 1), net.IPv4(127, 0, 0, 2)}
	if address != nil {
		addresses = append(addresses, address)
	}
	server, err := ca.IssueServer([]string{"localhost"}, addresses, time.Now(), 365*24*time.Hour)
	if err != nil {
		return err
	}
	a.ca = ca
	var receipt [32]byte
	rand.Read(receipt[:])
	return errors.Join(
		ca.Save(a.dir()),
		identity.WritePair(file("server.pem"), file("server-key.pem"), server.Certificate, server.PrivateKey.(crypto.Signer)),
		os.WriteFile(file("receipt.key"), []byte(hex.EncodeToString(receipt[:])), 0o600),
		writeKeyFile(file("signing.pem")), writeKeyFile(file("site.pem")),
		os.WriteFile(a.AdminTokenFile, []byte(rand.Text()), 0o600),
		writeYAML(a.OperatorConfig, map[string]any{"address": a.OperatorAPI, "ca": a.CA, "token_file": a.AdminTokenFile}),
	)
}

func writeKeyFile(path string) error {
	key, err := signed.NewKeyFile()
	if err != nil {
		return err
	}
	return os.WriteFile(path, key, 0o600)
}

func (a *Authority) migrateAndStart(ctx context.Context) error {
	if err := a.runSubcommand("migrate"); err != nil {
		return err
	}
	return a.Resurrect(ctx)
}

// Resurrect is Restart of a served authority without `migrate`, as a service manager does it.
func (a *Authority) Resurrect(ctx context.Context) error {
	if err := a.startSubcommand("serve"); err != nil {
		return err
	}
	return a.awaitHealthy(ctx)
}

// Recover tells the database of a served authority that is stopped that it has lost history.
func (a *Authority) Recover(reason string) error {
	return a.runSubcommand("recover", "--reason", reason)
}

// startSubcommand starts a command of the program with the file of a served authority.
func (a *Authority) startSubcommand(verb string, flags ...string) error {
	args := append([]string{verb, "-c", filepath.Join(a.dir(), "authority.yaml")}, flags...)
	p, err := Start(Command{Name: filepath.Base(a.dir()), Path: a.opts.programPath("forgeyard-authority"), Args: args, Dir: a.opts.Dir, Detached: a.opts.Detached})
	if err == nil {
		a.Process = p
	}
	return err
}

// runSubcommand is startSubcommand for a command that ends by itself.
func (a *Authority) runSubcommand(verb string, flags ...string) error {
	if err := a.startSubcommand(verb, flags...); err != nil {
		return err
	}
	<-a.gone
	if a.err != nil {
		return fmt.Errorf("%s: %w:\n%s", verb, a.err, a.Tail())
	}
	return nil
}

// awaitHealthy asks /readyz until it says yes.
func (a *Authority) awaitHealthy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+a.Ops+"/readyz", nil)
		if err != nil {
			return err
		}
		if resp, err := http.DefaultClient.Do(req); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
		}
		select {
		case <-tick.C:
		case <-a.gone:
			return fmt.Errorf("authority ended before it served (%w):\n%s", a.err, a.Tail())
		case <-ctx.Done():
			return fmt.Errorf("authority does not serve: %w:\n%s", ctx.Err(), a.Tail())
		}
	}
}

// freePorts finds three ports below the range that the kernel gives to outgoing
// connections: they must stay free while their server is being restarted. What is
// below 24,000 is for the Postgres servers of package pgtest.
func (a *Authority) freePorts() (ports [3]string, err error) {
	for i := range ports {
		for range 50 {
			ports[i] = strconv.Itoa(24_000 + mrand.N(8_000))
			err = a.reservePort(ports[i])
			if err == nil {
				break
			}
		}
		if err != nil {
			return ports, fmt.Errorf("find a free port: %w", err)
		}
	}
	return ports, nil
}

// reservePort keeps a free port from every other Authority, also of other test processes, by binding
// the UDP port of the same number.
func (a *Authority) reservePort(port string) error {
	kept, err := net.ListenPacket("udp", "127.0.0.1:"+port)
	if err != nil {
		return err
	}
	ln, err := net.Listen("tcp", "0.0.0.0:"+port)
	if err != nil {
		return errors.Join(err, kept.Close())
	}
	a.ports = append(a.ports, kept)
	return ln.Close()
}

func writeYAML(path string, v any) error {
	text, err := yaml.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

// Reconfigure changes one section of a served authority's file, or removes it if v is nil, and
// makes it read the file again.
func (a *Authority) Reconfigure(section string, v any) error {
	if err := replaceKeys(filepath.Join(a.dir(), "authority.yaml"), map[string]any{section: v}); err != nil {
		return err
	}
	return a.Signal(syscall.SIGHUP)
}

// replaceKeys sets keys at the top of a YAML file, and removes those whose value is nil.
func replaceKeys(path string, keys map[string]any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	config := map[string]any{}
	if err := yaml.Unmarshal(text, &config); err != nil {
		return err
	}
	for key, value := range keys {
		config[key] = value
		if value == nil {
			delete(config, key)
		}
	}
	return writeYAML(path, config)
}
