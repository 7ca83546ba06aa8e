package uplink

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/net/http/httpproxy"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/internal/grpcdial"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/credential"
)

const (
	// issueTimeout bounds one request for a certificate.
	issueTimeout = 10 * time.Second
	// connectTimeout leaves time for the next replica if one drops all packets.
	connectTimeout = 5 * time.Second
	// maxEnrolPause is the longest pause between two rounds over the replicas.
	maxEnrolPause = 2 * time.Second
)

// Enrolment asks for a certificate with a join token or an identity token.
type Enrolment struct {
	Node              string
	CAFile            string   // as in credential.LoadRoots
	RootsFile         string   // the same
	OperatorAddresses []string // of the operator API of each replica, at least one
	TokenFile         string   // read for each request, because an identity token is replaced
	OneJob            bool     // as in Config
	Site              string   // as in Config
	NoProxy           bool     // ignore HTTPS_PROXY
	// Patience is how long it begins new rounds while no replica can decide. It is at least issueTimeout.
	Patience time.Duration
	Clock    clock.Clock
	Log      *zap.Logger
}

var _ credential.Issuer = Enrolment{}

// ListOperatorAddresses returns the configured address of the operator API. If that is on the host of a
// replica, it adds the same port on the hosts of the others.
func ListOperatorAddresses(configured string, replicas []string) []string {
	first, port, _ := net.SplitHostPort(configured)
	addresses, isOfReplica := []string{configured}, false
	for _, replica := range replicas {
		host, _, _ := net.SplitHostPort(replica)
		isOfReplica = isOfReplica || host == first
		if address := net.JoinHostPort(host, port); !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	if !isOfReplica {
		return addresses[:1]
	}
	return addresses
}

// Issue implements credential.Issuer. It gives up at once only if it is refused.
func (e Enrolment) Issue(ctx context.Context, csrDER []byte) (credential.Issued, error) {
	patience := max(e.Patience, issueTimeout)
	deadline := e.Clock.Boot().Add(patience)
	pauses := clock.NewBackoff(firstPause, maxEnrolPause, 0.5)
	order := new(lookup.Order) // each round asks another replica of a name
	for round := 0; ; round++ {
		issued, err := e.askEachReplica(ctx, order, csrDER)
		if !mayPass(err) {
			return issued, err
		}
		if round == 0 {
			e.Log.Warn("no replica enrols this node yet", zap.String("node", e.Node), zap.Duration("retry_for", patience), zap.Error(err))
		}
		// The authority may need longer than one round to look up an issuer and fetch its keys.
		isOutOfPatience := round > 0 && !e.Clock.Boot().Before(deadline)
		if isOutOfPatience || clock.Wait(ctx, e.Clock, pauses.NextBackOff()) != nil {
			return issued, err
		}
	}
}

// askEachReplica returns the first decision. Without one, it prefers an error that may pass: one replica
// with a wrong certificate says nothing about the others.
func (e Enrolment) askEachReplica(ctx context.Context, order *lookup.Order, csr []byte) (_ credential.Issued, failure error) {
	for _, address := range e.OperatorAddresses {
		answer, err := e.callEnroll(ctx, grpcdial.Config{Address: address, Order: order}, csr)
		if err == nil && e.Site != "" && answer.GetSite() != e.Site { // such as from an authority that is no site
			err = errors.New(lease.WrongSiteDetail(e.Site, answer.GetSite()))
		}
		if err == nil {
			return credential.Issued{Chain: answer.GetCertificateChainDer(), Roots: answer.GetCaDer()}, nil
		}
		err = fmt.Errorf("enrol node %s at %s: %w", e.Node, address, err)
		_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
		if !mayPass(err) && !isUntrusted {
			return credential.Issued{}, err
		}
		if !mayPass(failure) {
			failure = err
		}
	}
	return credential.Issued{}, failure
}

// mayPass reports whether an error is that of an outage.
func mayPass(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.ResourceExhausted
}

func (e Enrolment) callEnroll(ctx context.Context, server grpcdial.Config, csr []byte) (*pb.EnrollResponse, error) {
	token, err := conffile.ReadSecret(e.TokenFile)
	if err != nil {
		return nil, fmt.Errorf("read join token: %w", err)
	}
	pool, err := credential.LoadRoots(e.RootsFile, e.CAFile)
	if err != nil {
		return nil, err
	}
	transport := &observedTLS{TransportCredentials: credentials.NewTLS(identity.ClientTLS(nil, pool, ""))}
	timing := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: connectTimeout}
	if !e.NoProxy {
		server.Proxies = httpproxy.FromEnvironment()
	}
	cc, err := grpcdial.NewClient(server, grpc.WithTransportCredentials(transport), grpc.WithConnectParams(timing))
	if err != nil {
		return nil, err
	}
	defer cc.Close()
	ctx, cancel := lookup.WithTimeout(ctx, issueTimeout)
	defer cancel()
	answer, err := pb.NewEnrollmentServiceClient(cc).Enroll(ctx, &pb.EnrollRequest{
		Token:  token,
		Node:   e.Node,
		CsrDer: csr,
		OneJob: e.OneJob,
		Site:   e.Site,
	})
	if untrusted := transport.untrusted.Load(); err != nil && untrusted != nil {
		return nil, fmt.Errorf("%w; check authority.people_address and authority.ca_file, and that no proxy ends TLS", untrusted)
	}
	if err != nil {
		return nil, &callError{explainEnrolFailure(status.Convert(err)), err}
	}
	return answer, nil
}

// observedTLS keeps the rejection of a server's certificate, which gRPC reports only as text.
type observedTLS struct {
	credentials.TransportCredentials
	untrusted atomic.Pointer[tls.CertificateVerificationError]
}

func (o *observedTLS) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := o.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		o.untrusted.Store(untrusted)
	}
	return conn, info, err
}

// callError is the error of a gRPC call, with a text for users.
type callError struct {
	text  string
	cause error
}

func (e *callError) Error() string { return e.text }

func (e *callError) Unwrap() error { return e.cause }

// connectionCause finds the cause in gRPC's text about a connection that was never ready.
var connectionCause = regexp.MustCompile(`desc = "(?:transport: )?(?:Error while dialing: )?(.*)"`)

// explainEnrolFailure says why an enrolment failed, and adds the next step where the authority names none.
func explainEnrolFailure(st *status.Status) string {
	text := st.Message()
	if st.Code() != codes.DeadlineExceeded && st.Code() != codes.Unavailable {
		return text
	}
	if cause := connectionCause.FindStringSubmatch(text); cause != nil {
		text = strings.ReplaceAll(cause[1], `\"`, `"`)
	}
	return text + "; check that the authority runs, and authority.people_address"
}

var _ credential.Issuer = (*Uplink)(nil)

var errNoRenewal = errors.New("renew certificate: the authority issues none, because it has no node CA key")

// Issue implements credential.Issuer: it renews over the present connection,
// waiting for one when there is none.
func (u *Uplink) Issue(ctx context.Context, csrDER []byte) (credential.Issued, error) {
	c, err := u.awaitConn(ctx, true)
	if err != nil {
		return credential.Issued{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, issueTimeout)
	defer cancel()
	answer, err := c.calls.RenewCertificate(ctx, &pb.RenewCertificateRequest{CsrDer: csrDER})
	if status.Code(err) == codes.Unimplemented {
		return credential.Issued{}, errNoRenewal
	}
	if err != nil {
		return credential.Issued{}, fmt.Errorf("renew certificate: %w", &callError{plainReason(err), err})
	}
	return credential.Issued{Chain: answer.GetCertificateChainDer(), Roots: answer.GetCaDer(), Server: c.server}, nil
}
