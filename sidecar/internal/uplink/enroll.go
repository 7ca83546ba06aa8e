package uplink

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/credential"
)

// issueTimeout bounds one request for a certificate.
const issueTimeout = 10 * time.Second

// Enrolment asks for a certificate with a join token or an identity token.
type Enrolment struct {
	Node            string
	CAFile          string // trusted for the authority's certificate
	OperatorAddress string // of the authority's operator API
	TokenFile       string // read for each request, because an identity token is replaced
	OneJob          bool   // as in Config
	Site            string // as in Config
}

var _ credential.Issuer = Enrolment{}

// Issue implements credential.Issuer.
func (e Enrolment) Issue(ctx context.Context, csrDER []byte) (credential.Issued, error) {
	answer, err := e.callEnroll(ctx, csrDER)
	if err == nil && e.Site != "" && answer.GetSite() != e.Site { // of an authority that knows no sites
		err = errors.New(lease.WrongSiteDetail(e.Site, answer.GetSite()))
	}
	if err != nil {
		return credential.Issued{}, fmt.Errorf("enrol node %s at %s: %w", e.Node, e.OperatorAddress, err)
	}
	return credential.Issued{Chain: answer.GetCertificateChainDer(), Roots: answer.GetCaDer()}, nil
}

func (e Enrolment) callEnroll(ctx context.Context, csr []byte) (*pb.EnrollResponse, error) {
	token, err := conffile.ReadSecret(e.TokenFile)
	if err != nil {
		return nil, fmt.Errorf("read join token: %w", err)
	}
	pool, err := identity.LoadPool(e.CAFile)
	if err != nil {
		return nil, err
	}
	cc, err := grpc.NewClient(e.OperatorAddress, grpc.WithTransportCredentials(credentials.NewTLS(identity.ClientTLS(nil, pool, ""))))
	if err != nil {
		return nil, err
	}
	defer cc.Close()
	ctx, cancel := context.WithTimeout(ctx, issueTimeout)
	defer cancel()
	answer, err := pb.NewEnrollmentServiceClient(cc).Enroll(ctx, &pb.EnrollRequest{
		Token: token, Node: e.Node, CsrDer: csr, OneJob: e.OneJob, Site: e.Site,
	}, grpc.WaitForReady(true))
	if err != nil {
		return nil, &callError{explainEnrolFailure(status.Convert(err), token), err}
	}
	return answer, nil
}

// callError is the error of a gRPC call, with a text for users.
type callError struct {
	text  string
	cause error
}

// Error implements error.
func (e *callError) Error() string { return e.text }

// Unwrap returns the status.
func (e *callError) Unwrap() error { return e.cause }

// connectionCause finds the cause in gRPC's text about a connection that was never ready.
var connectionCause = regexp.MustCompile(`desc = "(?:transport: )?(?:Error while dialing: )?(.*)"`)

// explainEnrolFailure says why an enrolment failed, and adds the next step where the authority names none.
func explainEnrolFailure(st *status.Status, token string) string {
	text := st.Message()
	switch {
	case st.Code() == codes.DeadlineExceeded:
		if cause := connectionCause.FindStringSubmatch(text); cause != nil {
			text = strings.ReplaceAll(cause[1], `\"`, `"`)
		}
		return fmt.Sprintf("no response within %s (%s); check that the authority runs, and authority.people_address and authority.ca_file", issueTimeout, text)
	case isOlderTokenRefusal(st) && strings.Count(token, ".") == 2:
		return "this authority is too old for identity tokens; upgrade it, or write a join token into join_token_file"
	case isOlderTokenRefusal(st):
		return strings.TrimPrefix(text, "store: ") + "; write a new one into join_token_file"
	}
	return text
}

var _ credential.Issuer = (*Uplink)(nil)

var errNoRenewal = errors.New("renew certificate: the authority issues none, because it has no node CA key or is too old")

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
