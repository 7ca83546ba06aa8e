package uplink_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/credential"
)

// enroller issues certificates for one join token.
type enroller struct {
	pb.UnimplementedEnrollmentServiceServer
	ca      *identity.CA
	asked   chan *pb.EnrollRequest
	outages atomic.Int32 // how many more requests find the database away
}

// Enroll implements pb.EnrollmentServiceServer.
func (e *enroller) Enroll(_ context.Context, r *pb.EnrollRequest) (*pb.EnrollResponse, error) {
	e.asked <- r
	if e.outages.Add(-1) >= 0 {
		return nil, status.Error(codes.Unavailable, "the store is unavailable")
	}
	if r.GetToken() != "join-1" {
		return nil, status.Error(codes.PermissionDenied, "no such token")
	}
	chain, err := e.ca.IssueNode(r.GetCsrDer(), identity.Node{Name: r.GetNode(), Tenants: []string{"acme"}}, time.Now(), time.Hour)
	return &pb.EnrollResponse{CertificateChainDer: chain}, err
}

// enrolment is a node that has no certificate yet.
type enrolment struct {
	uplink.Enrolment
	dir string
}

func (e enrolment) open(t *testing.T) (*credential.Credential, error) {
	t.Helper()
	return credential.Open(t.Context(), credential.Config{
		Node:    e.Node,
		Dir:     e.dir,
		CAFile:  e.CAFile,
		Clock:   clock.System(),
		Log:     zap.NewNop(),
		Metrics: prometheus.NewRegistry(),
	}, e.Enrolment)
}

func serveEnrolment(t *testing.T, token string) (*enroller, enrolment) {
	t.Helper()
	return serveEnrolmentAt(t, tunneltest.NewPKI(t), "127.0.0.1:0", token)
}

func serveEnrolmentAt(t *testing.T, pki tunneltest.PKI, address, token string) (*enroller, enrolment) {
	t.Helper()
	e := &enroller{ca: pki.CA, asked: make(chan *pb.EnrollRequest, 16)}
	l, err := net.Listen("tcp", address)
	require.NoError(t, err)
	srv := grpc.NewServer(grpc.Creds(credentials.NewTLS(identity.ServerTLS(pki.Server, pki.CA.Pool(), false))))
	pb.RegisterEnrollmentServiceServer(srv, e)
	go srv.Serve(l)
	t.Cleanup(srv.Stop)
	dir, trusted := t.TempDir(), t.TempDir()
	ca, join := filepath.Join(trusted, "ca.pem"), filepath.Join(trusted, "join-token")
	require.NoError(t, os.WriteFile(ca, identity.EncodeCertificates([][]byte{pki.CA.DER()}), 0o644))
	require.NoError(t, os.WriteFile(join, []byte(token+"\n"), 0o600))
	return e, enrolment{
		dir:               dir,
		Node:              nodeName,
		CAFile:            ca,
		OperatorAddresses: []string{l.Addr().String()},
		TokenFile:         join,
		RootsFile:         credential.RootsPath(dir),
		Patience:          time.Hour,
		Clock:             clock.System(),
		Log:               zap.NewNop(),
	}
}

func TestANodeEnrolsOnceAndItsKeyIsItsOwn(t *testing.T) {
	t.Parallel()
	e, enrolment := serveEnrolment(t, "join-1")
	first, err := enrolment.open(t)
	require.NoError(t, err)
	require.Equal(t, nodeName, receive(t, e.asked).GetNode())
	files, err := os.ReadDir(enrolment.dir)
	require.NoError(t, err)
	require.Len(t, files, 1)
	key, err := os.Stat(filepath.Join(enrolment.dir, "node.pem"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), key.Mode().Perm())

	require.NoError(t, os.Remove(enrolment.TokenFile)) // it is not needed any more
	again, err := enrolment.open(t)
	require.NoError(t, err)
	require.Equal(t, first.ClientTLS("").Certificates[0].Certificate, again.ClientTLS("").Certificates[0].Certificate)
	require.Empty(t, e.asked)
}

// Some editors write a byte-order mark, and others end lines as Windows does.
func TestANodeEnrolsWithATokenFileThatHasAByteOrderMark(t *testing.T) {
	t.Parallel()
	e, enrolment := serveEnrolment(t, "join-1")
	require.NoError(t, os.WriteFile(enrolment.TokenFile, []byte("\ufeffjoin-1\r\n"), 0o600))
	_, err := enrolment.open(t)
	require.NoError(t, err)
	require.Equal(t, "join-1", receive(t, e.asked).GetToken())
}

// A refused enrolment leaves nothing behind that would stand in the way of the
// next one.
func TestARefusedEnrolmentLeavesNoFiles(t *testing.T) {
	t.Parallel()
	_, enrolment := serveEnrolment(t, "another")
	_, err := enrolment.open(t)
	require.EqualError(t, err, "enrol node node-a at "+enrolment.OperatorAddresses[0]+": no such token")
	require.NotContains(t, err.Error(), "another", "a token is never in a text")
	files, err := os.ReadDir(enrolment.dir)
	require.NoError(t, err)
	require.Empty(t, files)
}

func TestAnAuthorityThatIsNotTrustedIsExplainedInPlainWords(t *testing.T) {
	t.Parallel()
	_, enrolment := serveEnrolment(t, "join-1")
	require.NoError(t, identity.WriteRoots(enrolment.CAFile, tunneltest.NewPKI(t).CA.Roots()))
	_, err := enrolment.open(t)
	require.ErrorContains(t, err, "certificate signed by unknown authority")
	require.ErrorContains(t, err, "authority.ca_file")
	require.NotContains(t, err.Error(), "desc =")
	t.Log(err)
}

func TestEnrolment_TriesTheNextReplica(t *testing.T) {
	t.Parallel()
	_, enrolment := serveEnrolment(t, "join-1")
	_, untrusted := serveEnrolment(t, "join-1")
	const down = "127.0.0.1:1"
	enrolment.OperatorAddresses = []string{down, untrusted.OperatorAddresses[0], enrolment.OperatorAddresses[0]}

	_, err := enrolment.open(t)

	require.NoError(t, err)
}

func TestEnrolment_OutlastsAnOutage(t *testing.T) {
	t.Parallel()
	e, enrolment := serveEnrolment(t, "join-1")
	e.outages.Store(3)

	_, err := enrolment.open(t)

	require.NoError(t, err)
	require.Len(t, e.asked, 4)
}

func TestEnrolment_TrustsTheCAsThatTheAuthorityHasNamed(t *testing.T) {
	t.Parallel()
	e, enrolment := serveEnrolment(t, "join-1")
	require.NoError(t, identity.WriteRoots(enrolment.CAFile, tunneltest.NewPKI(t).CA.Roots()))
	require.NoError(t, identity.WriteRoots(enrolment.RootsFile, e.ca.Roots()))

	_, err := enrolment.open(t)

	require.NoError(t, err)
}

func TestListOperatorAddresses_AddsTheOtherReplicasUnlessItNamesABalancer(t *testing.T) {
	t.Parallel()
	replicas := []string{"a:7400", "b:7400", "[::1]:7400", "b:7500"}

	require.Equal(t, []string{"b:7401", "a:7401", "[::1]:7401"}, uplink.ListOperatorAddresses("b:7401", replicas))
	require.Equal(t, []string{"balancer:443"}, uplink.ListOperatorAddresses("balancer:443", replicas))
}

func TestEnrolment_PassesAFailingReplicaBehindOneName(t *testing.T) {
	pki := startSharedName(t)
	failing, enrolment := serveEnrolmentAt(t, pki, "127.0.0.1:0", "join-1")
	failing.outages.Store(5)
	_, port, err := net.SplitHostPort(enrolment.OperatorAddresses[0])
	require.NoError(t, err)
	healthy, _ := serveEnrolmentAt(t, pki, "127.0.0.2:"+port, "join-1")
	enrolment.OperatorAddresses = []string{sharedName + ":" + port}

	_, err = enrolment.open(t)

	require.NoError(t, err)
	require.NotEmpty(t, healthy.asked)
}
