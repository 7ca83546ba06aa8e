package authority

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/auth/certs"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// DevTenant is the tenant that dev's join token enrols nodes for.
const DevTenant = defaultpath.DevTenant

const (
	devUses  = 10000
	devValid = 30 * 24 * time.Hour
)

// Dev is an authority for one machine: own CA, embedded store, loopback only.
// Everything is made under one directory at the first start and kept.
type Dev struct {
	dir      string
	tenants  []string
	siteName string
	former   Addresses // that this start prefers
}

// NewDev prepares dir and completes cfg with what lies there.
func NewDev(dir string, tenants []string, cfg *Config) (*Dev, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	d := &Dev{dir: dir, tenants: tenants}
	if err := errors.Join(cfg.Listen.checkLoopbackOnly(), checkTenants(tenants), d.configureStore(cfg)); err != nil {
		return nil, err
	}
	for _, sub := range []string{"", "store", "memory", "pki"} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o700); err != nil {
			return nil, fmt.Errorf("prepare data directory: %w", err)
		}
	}
	if err := d.ensureCertificates(cfg); err != nil {
		return nil, err
	}
	if err := errors.Join(d.ensureKeys(cfg), d.configureSite(&cfg.Site)); err != nil {
		return nil, err
	}
	admin, err := d.readOrCreateSecret(d.AdminTokenFile(), access.NewSecret())
	if err != nil {
		return nil, err
	}
	cfg.Operators.Tokens = append(cfg.Operators.Tokens, setup.TokenEntry("dev-admin", admin, access.Roles()...))
	return d, nil
}

// ensureKeys creates the receipt key and the signing key if they are missing.
func (d *Dev) ensureKeys(cfg *Config) error {
	cfg.ReceiptKeyFile, cfg.Signing.KeyFile = d.pathInDir("pki", "receipt.key"), d.pathInDir("pki", "signing.pem")
	if _, err := d.readOrCreateSecret(cfg.ReceiptKeyFile, setup.NewReceiptKey()); err != nil {
		return err
	}
	signing, err := signed.NewKeyFile()
	if err != nil {
		return err
	}
	_, err = d.readOrCreateSecret(cfg.Signing.KeyFile, string(signing))
	return err
}

// checkTenants refuses tenants that no node can have.
func checkTenants(tenants []string) error {
	if len(tenants) == 0 {
		return errors.New("--tenant: must name at least one tenant")
	}
	for _, t := range tenants {
		if invalid, ok := errors.AsType[*scope.InvalidError](scope.CheckTenant(t)); ok {
			return fmt.Errorf("--tenant %q: %s", t, invalid.Allowed)
		}
	}
	return nil
}

func (l ListenConfig) checkLoopbackOnly() error {
	for path, addr := range map[string]string{"listen.nodes": l.Nodes, "listen.people": l.OperatorAPI, "listen.ops": l.Ops} {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return fmt.Errorf("%s: %q: must be host:port", path, addr)
		}
		if ip := net.ParseIP(host); ip == nil || !ip.IsLoopback() {
			return fmt.Errorf("%s: %q: dev listens on loopback only", path, addr)
		}
	}
	return nil
}

// Dir returns the absolute path of the directory.
func (d *Dev) Dir() string { return d.dir }

// OperatorConfig returns the path of the file that says how operators reach the
// authority.
func (d *Dev) OperatorConfig() string { return d.pathInDir(defaultpath.OperatorFile) }

// AdminTokenFile returns the file with the token of the user dev-admin.
func (d *Dev) AdminTokenFile() string { return d.pathInDir("admin.token") }

func (d *Dev) pathInDir(parts ...string) string {
	return filepath.Join(append([]string{d.dir}, parts...)...)
}

// CompleteDev completes cfg with what a dev authority keeps in dir, for work on
// its files while it is stopped. The server's certificate is not among them:
// each start makes it.
func CompleteDev(dir string, cfg *Config) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	d := &Dev{dir: dir}
	if err := d.configureStore(cfg); err != nil {
		return err
	}
	cfg.TLS.CA, cfg.TLS.NodeCAKey = d.pathInDir("pki", "ca.pem"), d.pathInDir("pki", "ca-key.pem")
	return nil
}

// configureStore puts the store into the data directory. It rejects a configuration that names
// another place, because its author would expect the records there.
func (d *Dev) configureStore(cfg *Config) error {
	for _, set := range []struct{ field, value, none string }{
		{"store.kind", cfg.Store.Kind, StoreSQLite}, {"store.url", cfg.Store.URL, ""},
		{"store.path", cfg.Store.Path, ""}, {"store.memory_path", cfg.Store.MarkerPath, ""},
	} {
		if set.value != set.none {
			return fmt.Errorf("%s: must not be set to anything else for a dev authority, which keeps its records in SQLite under --data-dir; for another store there is `forgeyard-authority serve`", set.field)
		}
	}
	cfg.Store = StoreConfig{
		Kind:       StoreSQLite,
		Path:       d.pathInDir("store", "authority.db"),
		MarkerPath: d.pathInDir("memory", "outside.db"),
		MaxConns:   cfg.Store.MaxConns,
	}
	return nil
}

func (d *Dev) ensureCertificates(cfg *Config) error {
	pki := d.pathInDir("pki")
	cfg.TLS.CA, cfg.TLS.NodeCAKey = d.pathInDir("pki", "ca.pem"), d.pathInDir("pki", "ca-key.pem")
	cfg.TLS.Certificate, cfg.TLS.Key = d.pathInDir("pki", "server.pem"), d.pathInDir("pki", "server-key.pem")
	ca, err := identity.LoadCA(pki, cfg.TLS.TrustDomain)
	if errors.Is(err, fs.ErrNotExist) {
		if ca, err = identity.NewCA(time.Now(), cfg.TLS.TrustDomain); err == nil {
			err = ca.Save(pki)
		}
	}
	if err != nil {
		return err
	}
	if d.shouldKeepServerCert(cfg, ca) {
		return nil
	}
	// A new one at each start: it never expires while in use.
	local, err := setup.ParseHosts(nil)
	if err != nil {
		return err
	}
	return setup.WriteServer(ca, local, time.Now(), 365*24*time.Hour, cfg.TLS.Certificate, cfg.TLS.Key)
}

// shouldKeepServerCert reports whether the server's certificate is left as it is: during a CA
// rotation, nodes that have not renewed trust the former one only, whose key is gone.
func (d *Dev) shouldKeepServerCert(cfg *Config, ca *identity.CA) bool {
	if len(ca.Predecessors()) == 0 {
		return false
	}
	server, err := identity.LoadPair(cfg.TLS.Certificate, cfg.TLS.Key)
	return err == nil && certs.IsServerTrustedBy(server, ca.Pool())
}

// readOrCreateSecret returns what the file holds, after writing fresh there when it is
// missing.
func (d *Dev) readOrCreateSecret(path, fresh string) (string, error) {
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fresh, writePrivateFile(path, []byte(fresh+"\n"))
	}
	if err != nil {
		return "", fmt.Errorf("read %s: %w", filepath.Base(path), err)
	}
	return strings.TrimSpace(string(text)), nil
}

// Announce writes the operator's configuration, the addresses for the next start,
// and then ready.json.
func (d *Dev) Announce(at Addresses) error {
	r := defaultpath.DevAuthority{
		Nodes:          at.Nodes,
		OperatorAPI:    at.OperatorAPI,
		Ops:            at.Ops,
		CA:             d.pathInDir("pki", "ca.pem"),
		Tenants:        d.tenants,
		PID:            os.Getpid(),
		JoinTokenFile:  d.pathInDir("join.token"),
		AdminTokenFile: d.AdminTokenFile(),
		OperatorConfig: d.OperatorConfig(),
	}
	text, err := setup.OperatorFile(r.OperatorAPI, r.CA, r.AdminTokenFile)
	if err != nil {
		return err
	}
	if err := writePrivateFile(r.OperatorConfig, text); err != nil {
		return err
	}
	if err := errors.Join(d.saveAddresses(at), d.saveSiteName()); err != nil {
		return err
	}
	return writeJSON(d.pathInDir(defaultpath.ReadyFile), r)
}

// Withdraw removes ready.json, so that nobody reads an old one.
func (d *Dev) Withdraw() error {
	err := os.Remove(d.pathInDir(defaultpath.ReadyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// JoinToken makes sure that a valid join token lies in its file: a fresh one
// at each start.
func (d *Dev) JoinToken(ctx context.Context, cfg Config) error {
	s, err := openStore(ctx, cfg, clock.System())
	if err != nil {
		return fmt.Errorf("open store: %w", err)
	}
	defer s.Close()
	text := access.NewSecret()
	err = s.PutJoinToken(ctx, store.JoinToken{
		Hash:      access.Hash(text),
		Tenants:   d.tenants,
		UsesLeft:  devUses,
		ExpiresAt: time.Now().Add(devValid),
		MadeBy:    "dev",
	})
	if err != nil {
		return fmt.Errorf("store join token: %w", err)
	}
	return writePrivateFile(d.pathInDir("join.token"), []byte(text+"\n"))
}

func writeJSON(path string, value any) error {
	text, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return fmt.Errorf("write %s: %w", filepath.Base(path), err)
	}
	return writePrivateFile(path, append(text, '\n'))
}

// writePrivateFile replaces a private file as a whole.
func writePrivateFile(path string, text []byte) error {
	if err := atomicfile.Write(path, text, 0o600); err != nil {
		return fmt.Errorf("write %s: %w", filepath.Base(path), err)
	}
	return nil
}

// devAddresses are what the AddressesFile holds, which outlasts a stop.
type devAddresses struct {
	Addresses           // that every start prefers
	Instead   Addresses `json:"instead,omitzero"` // of the last start, where another process had a preferred one
}

// fieldPointers returns the addresses for sidecars, operators and metrics, to be changed.
func (a *Addresses) fieldPointers() []*string { return []*string{&a.Nodes, &a.OperatorAPI, &a.Ops} }

// Former returns the addresses of earlier starts for Prefer, so that sidecars and operators
// find the authority after a restart. Call it before Announce. An address that a flag
// names, such as listen-nodes, has no former one.
func (d *Dev) Former(flagged func(name string) bool) ([]Addresses, error) {
	text, err := os.ReadFile(d.pathInDir(defaultpath.AddressesFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var kept devAddresses
	if err == nil {
		err = json.Unmarshal(text, &kept)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s, the addresses of the last start: %w", d.pathInDir(defaultpath.AddressesFile), err)
	}
	for i, flag := range []string{"listen-nodes", "listen-people", "listen-ops"} {
		if flagged(flag) {
			*kept.fieldPointers()[i], *kept.Instead.fieldPointers()[i] = "", ""
		}
	}
	d.former = kept.Addresses
	return []Addresses{kept.Addresses, kept.Instead}, nil
}

// saveAddresses writes the addresses for the next start. A preferred address that another
// process has now stays preferred, because sidecars still try it.
func (d *Dev) saveAddresses(at Addresses) error {
	next := devAddresses{Addresses: at}
	for i, former := range d.former.fieldPointers() {
		now := *at.fieldPointers()[i]
		host, _, err := net.SplitHostPort(now)
		if err == nil && now != *former && reusableAddress(net.JoinHostPort(host, "0"), *former) != "" {
			*next.fieldPointers()[i], *next.Instead.fieldPointers()[i] = *former, now
		}
	}
	return writeJSON(d.pathInDir(defaultpath.AddressesFile), next)
}

// devSiteFile has the name of the site that served last.
const devSiteFile = "site.name"

// configureSite makes the key of a site. Without a name in cfg, the authority is the site that it was before.
func (d *Dev) configureSite(cfg *SiteConfig) error {
	if cfg.Name == "" {
		former, err := textfile.Read(d.pathInDir(devSiteFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		cfg.Name = strings.TrimSpace(string(former))
	}
	d.siteName = cfg.Name
	if cfg.Name == "" || cfg.KeyFile != "" {
		return nil
	}
	key, err := signed.NewKeyFile()
	if err != nil {
		return err
	}
	cfg.KeyFile = d.pathInDir("pki", setup.SiteKeyFile)
	_, err = d.readOrCreateSecret(cfg.KeyFile, string(key))
	return err
}

// saveSiteName is called only after a successful start, so that a name which the store rejects is
// not kept.
func (d *Dev) saveSiteName() error {
	if d.siteName == "" {
		return nil
	}
	return writePrivateFile(d.pathInDir(devSiteFile), []byte(d.siteName+"\n"))
}
