package credential

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// Issued is what an authority gave for a key.
type Issued struct {
	Chain [][]byte // leaf first
	Roots [][]byte // to trust from now on; none: as before
	// Server is the certificate of the authority that answered, when known:
	// Roots that do not trust it are not taken over.
	Server *x509.Certificate
}

// Issuer asks an authority for the certificate of a key: against a token,
// or over a connection that an earlier certificate opened.
type Issuer interface {
	Issue(ctx context.Context, csrDER []byte) (Issued, error)
}

// Config says where things are.
type Config struct {
	Node            string
	Dir             string // kept here, when no certificate is given
	CAFile          string // trusted for the authority until it names its roots, and again when written later
	CertificateFile string // given: read anew for each connection
	KeyFile         string
	Clock           clock.Clock
	Log             *zap.Logger
	Metrics         prometheus.Registerer
}

// Credential is safe for concurrent use. Use Open.
type Credential struct {
	cfg     Config
	enrol   Issuer
	metrics metrics
	soon    chan struct{}

	mu    sync.Mutex
	pair  tls.Certificate
	roots *x509.CertPool
	dueAt time.Time // of the renewal, jitter included
}

// Open loads the certificate, or gets a first one from enrol when there is
// none yet, or when the one that is there has expired. A node that joined with an identity token
// gets all its certificates from enrol.
func Open(ctx context.Context, cfg Config, enrol Issuer) (*Credential, error) {
	c := &Credential{cfg: cfg, enrol: enrol, soon: make(chan struct{}, 1)}
	if err := c.loadFromDisk(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if !c.hasConfiguredCertificate() {
		if err := c.enrolIfNeeded(ctx); err != nil {
			return nil, err
		}
	} else if c.pair.Leaf == nil {
		return nil, fmt.Errorf("load certificate %s: %w", cfg.CertificateFile, fs.ErrNotExist)
	}
	c.metrics = newMetrics(cfg.Metrics, c.remainingValidity)
	return c, nil
}

func (c *Credential) hasConfiguredCertificate() bool { return c.cfg.CertificateFile != "" }

func (c *Credential) certificatePath() string { return CertificatePath(c.cfg.Dir) }

// CertificatePath returns the file in Config.Dir with the certificate of the node.
func CertificatePath(dir string) string { return filepath.Join(dir, "node.pem") }

func (c *Credential) rootsPath() string { return RootsPath(c.cfg.Dir) }

// RootsPath returns the file in Config.Dir with the CAs that the authority has named.
func RootsPath(dir string) string { return filepath.Join(dir, "authority-ca.pem") }

func (c *Credential) enrolIfNeeded(ctx context.Context) error {
	expired := c.Problem()
	if c.pair.Leaf != nil && expired == "" {
		return nil
	}
	err := c.obtainCertificate(ctx, c.enrol)
	if err != nil && expired != "" {
		return fmt.Errorf("%s; enrol again with a fresh join token: %w", expired, err)
	}
	return err
}

// loadFromDisk reads what is there; fs.ErrNotExist when there is no certificate.
func (c *Credential) loadFromDisk() error {
	pair, err := c.loadPair()
	if err != nil {
		return err
	}
	roots, err := c.loadRoots()
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pair.Leaf == nil || !c.pair.Leaf.Equal(pair.Leaf) {
		c.dueAt = renewalTime(pair.Leaf)
	}
	c.pair, c.roots = pair, roots
	return nil
}

func (c *Credential) loadRoots() (*x509.CertPool, error) {
	if c.hasConfiguredCertificate() {
		return identity.LoadPool(c.cfg.CAFile)
	}
	return LoadRoots(c.rootsPath(), c.cfg.CAFile)
}

// LoadRoots reads the roots that the authority has sent, or those of caFile if there are none. It also
// trusts a caFile that is newer than the sent roots, so that an operator can move to another PKI.
func LoadRoots(rootsFile, caFile string) (*x509.CertPool, error) {
	named, err := os.Stat(rootsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return identity.LoadPool(caFile)
	}
	if err != nil {
		return nil, fmt.Errorf("load roots: %w", err)
	}
	files := []string{rootsFile}
	if configured, err := os.Stat(caFile); err == nil && configured.ModTime().After(named.ModTime()) {
		files = append(files, caFile)
	}
	pool := x509.NewCertPool()
	for _, file := range files {
		roots, err := identity.LoadCertificates(file)
		if err != nil {
			return nil, err
		}
		for _, root := range roots {
			pool.AddCert(root)
		}
	}
	return pool, nil
}

// loadPair reads the given pair, or the node's own.
//
// Data 0.1: the key can be in a file beside the certificate.
func (c *Credential) loadPair() (tls.Certificate, error) {
	if c.hasConfiguredCertificate() {
		return identity.LoadPair(c.cfg.CertificateFile, c.cfg.KeyFile)
	}
	if _, err := os.Stat(c.certificatePath()); err != nil {
		return tls.Certificate{}, fmt.Errorf("load certificate: %w", err)
	}
	pair, err := identity.LoadPair(c.certificatePath(), c.certificatePath())
	if err == nil {
		return pair, nil
	}
	if older, olderErr := identity.LoadPair(c.certificatePath(), filepath.Join(c.cfg.Dir, "node-key.pem")); olderErr == nil {
		return older, nil
	}
	return tls.Certificate{}, err
}

// ClientTLS is the configuration of the next connection, from the files as they
// are now.
func (c *Credential) ClientTLS(serverName string) *tls.Config {
	if err := c.loadFromDisk(); err != nil { // what was read before may still do
		c.cfg.Log.Warn("node certificate cannot be read", zap.String("node", c.cfg.Node), zap.Error(err))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	pair := c.pair
	return identity.ClientTLS(&pair, c.roots, serverName)
}

// Tenants returns the tenants that the certificate names.
func (c *Credential) Tenants() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pair.Leaf == nil || len(c.pair.Leaf.URIs) == 0 {
		return nil
	}
	node, _ := identity.NodeOf(c.pair.Leaf, c.pair.Leaf.URIs[0].Host) // the authority checks the certificate
	return node.Tenants
}

// Problem says what is wrong with the certificate by this node's clock; it is
// empty while nothing is.
func (c *Credential) Problem() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pair.Leaf == nil || c.cfg.Clock.Now().Before(c.pair.Leaf.NotAfter) {
		return ""
	}
	return fmt.Sprintf("the certificate of node %s expired on %s", c.cfg.Node, timetext.Format(c.pair.Leaf.NotAfter.UTC()))
}

// remainingValidity is how long the certificate is still valid; negative when it is not.
func (c *Credential) remainingValidity() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pair.Leaf.NotAfter.Sub(c.cfg.Clock.Now())
}

// obtainCertificate generates a key, gets its certificate, and stores both. The roots are stored
// first: they also trust the previous authority.
func (c *Credential) obtainCertificate(ctx context.Context, from Issuer) error {
	key, csr, err := identity.NewNodeKey(c.cfg.Node)
	if err != nil {
		return err
	}
	got, err := from.Issue(ctx, csr)
	if err != nil {
		return err
	}
	if err := c.checkIssued(got, key); err != nil {
		return fmt.Errorf("check certificate: %w", err)
	}
	if err := c.storeRoots(got); err != nil {
		return err
	}
	if err := identity.WriteIdentity(c.certificatePath(), got.Chain, key); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(c.cfg.Dir, "node-key.pem")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove former key: %w", err)
	}
	return c.loadFromDisk()
}

// checkIssued rejects a certificate that this node did not request.
func (c *Credential) checkIssued(got Issued, key crypto.Signer) error {
	if len(got.Chain) == 0 {
		return errors.New("the response has none")
	}
	leaf, err := x509.ParseCertificate(got.Chain[0])
	if err != nil {
		return err
	}
	if public, ok := leaf.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); !ok || !public.Equal(key.Public()) {
		return errors.New("it is of another key")
	}
	if now := c.cfg.Clock.Now(); !now.Before(leaf.NotAfter) {
		return fmt.Errorf("it ended on %s, and this node's clock says %s", timetext.Format(leaf.NotAfter.UTC()), timetext.Format(now.UTC()))
	}
	c.mu.Lock()
	former := c.pair.Leaf
	c.mu.Unlock()
	if former != nil && !haveSameURIs(former, leaf) {
		return fmt.Errorf("it is for %v, this node is %v", leaf.URIs, former.URIs)
	}
	return nil
}

func haveSameURIs(a, b *x509.Certificate) bool {
	if len(a.URIs) != len(b.URIs) {
		return false
	}
	names := map[string]bool{}
	for _, u := range a.URIs {
		names[u.String()] = true
	}
	for _, u := range b.URIs {
		if !names[u.String()] {
			return false
		}
	}
	return true
}

// storeRoots stores the roots that the authority named. Those that would refuse
// the very authority that sent them are left out: they would lock the node out.
func (c *Credential) storeRoots(got Issued) error {
	if len(got.Roots) == 0 {
		return nil
	}
	pool := x509.NewCertPool()
	for _, der := range got.Roots {
		root, err := x509.ParseCertificate(der)
		if err != nil || !root.IsCA {
			return errors.New("check roots: one is not a CA certificate")
		}
		pool.AddCert(root)
	}
	if got.Server != nil {
		_, err := got.Server.Verify(x509.VerifyOptions{Roots: pool, CurrentTime: c.cfg.Clock.Now(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
		if err != nil {
			c.cfg.Log.Warn("new roots refused: they do not trust the authority that sent them", zap.String("node", c.cfg.Node), zap.Error(err))
			return nil
		}
	}
	return identity.WriteRoots(c.rootsPath(), got.Roots)
}
