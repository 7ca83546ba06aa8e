package setup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/credential"
)

// handshakeTimeout bounds the wait for a host that drops all packets.
const handshakeTimeout = 15 * time.Second

// ErrOtherCA says that a server has no CA with the fingerprint.
var ErrOtherCA = errors.New("its CA has another fingerprint: it is another server or a proxy that ends TLS, or its CA was replaced since the line was printed")

// FetchCA returns the CA with this fingerprint as PEM, or nil if no host has proved that it is the
// authority. It also returns why each other host has failed. It sends nothing but a TLS handshake.
func (o Options) FetchCA(ctx context.Context, fingerprint string) (ca []byte, failures []error) {
	addresses := o.OperatorAddresses()
	roots, errs := make([]*x509.Certificate, len(addresses)), make([]error, len(addresses))
	var fetches sync.WaitGroup
	for i, address := range addresses {
		fetches.Go(func() { roots[i], errs[i] = fetchRoot(ctx, address, o.Hosts[i], fingerprint) })
	}
	fetches.Wait()
	for i, address := range addresses {
		if errs[i] != nil {
			failures = append(failures, fmt.Errorf("%s: %w", address, errs[i]))
			continue
		}
		ca = identity.EncodeCertificates([][]byte{roots[i].Raw})
	}
	return ca, failures
}

func fetchRoot(ctx context.Context, address, host, fingerprint string) (root *x509.Certificate, err error) {
	config := identity.ClientTLS(nil, nil, host)
	config.InsecureSkipVerify = true // the CA is not known yet, so VerifyConnection does that work
	config.VerifyConnection = func(state tls.ConnectionState) (err error) {
		root, err = verifyByFingerprint(state.PeerCertificates, host, fingerprint)
		return err
	}
	ctx, cancel := lookup.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	err = shakeHands(ctx, address, config)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("no response within %s", handshakeTimeout)
	}
	if err != nil {
		return nil, err
	}
	return root, nil
}

// shakeHands completes a TLS handshake, and closes the connection.
func shakeHands(ctx context.Context, address string, config *tls.Config) error {
	raw, err := lookup.Dialer{}.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	conn := tls.Client(raw, config)
	defer conn.Close()
	return conn.HandshakeContext(ctx)
}

// verifyByFingerprint returns the CA in chain that has the fingerprint, if it verifies the server for host.
// Its presence alone proves nothing, because anybody can send a copy of it.
func verifyByFingerprint(chain []*x509.Certificate, host, fingerprint string) (*x509.Certificate, error) {
	var root *x509.Certificate
	options := x509.VerifyOptions{DNSName: host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, c := range chain {
		options.Intermediates.AddCert(c)
		if identity.Fingerprint(c) == fingerprint {
			root = c
		}
	}
	if root == nil {
		return nil, ErrOtherCA
	}
	options.Roots.AddCert(root)
	if _, err := chain[0].Verify(options); err != nil {
		return nil, err
	}
	return root, nil
}

// FindFormerNode returns the name of another node whose data is in DataDir, or nothing.
func (o Options) FindFormerNode() string {
	chain, err := identity.LoadCertificates(credential.CertificatePath(o.DataDir))
	if err != nil || chain[0].Subject.CommonName == o.Node {
		return ""
	}
	return chain[0].Subject.CommonName
}

// Identity is what a node gets by enrolling.
type Identity struct {
	Tenants []string
	files   map[string][]byte // of the data directory, by name
}

// Enrol spends the join token as a sidecar's first start does. It changes nothing in Dir and DataDir, so
// a rejected token leaves nothing behind.
func (o Options) Enrol(ctx context.Context) (Identity, error) {
	staging, err := os.MkdirTemp("", "forgeyard-init-")
	if err != nil {
		return Identity{}, err
	}
	defer os.RemoveAll(staging)
	ca := filepath.Join(staging, CAFile)
	token := filepath.Join(staging, tokenFile)
	data := filepath.Join(staging, "data")
	if err := errors.Join(os.WriteFile(ca, o.CA, 0o600), os.WriteFile(token, []byte(o.JoinToken), 0o600), os.Mkdir(data, 0o700)); err != nil {
		return Identity{}, err
	}
	enrolment := uplink.Enrolment{
		Node:              o.Node,
		CAFile:            ca,
		RootsFile:         credential.RootsPath(data),
		OperatorAddresses: o.OperatorAddresses(),
		TokenFile:         token,
		NoProxy:           true, // the unit does not have the variables of this shell
		Clock:             clock.System(),
		Log:               zap.NewNop(),
	}
	issued, err := credential.Open(ctx, credential.Config{
		Node:    o.Node,
		Dir:     data,
		CAFile:  ca,
		Clock:   enrolment.Clock,
		Log:     enrolment.Log,
		Metrics: prometheus.NewRegistry(),
	}, enrolment)
	if err != nil {
		return Identity{}, err
	}
	files, err := readFiles(data)
	return Identity{Tenants: issued.Tenants(), files: files}, err
}

func readFiles(dir string) (map[string][]byte, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for _, entry := range entries {
		if files[entry.Name()], err = os.ReadFile(filepath.Join(dir, entry.Name())); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// Install writes the identity into a data directory. The files get the directory's owner, because systemd
// gives them to the unit's user only if the directory belongs to another one.
func (id Identity) Install(dataDir string) error {
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return err
	}
	info, err := os.Stat(dataDir)
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	setOwner := func(f *os.File) error { return f.Chown(int(owner.Uid), int(owner.Gid)) }
	for name, text := range id.files {
		if err := atomicfile.WriteAs(filepath.Join(dataDir, name), text, 0o600, setOwner); err != nil {
			return err
		}
	}
	return nil
}
