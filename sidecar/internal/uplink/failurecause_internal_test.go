package uplink

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestDescribeFailure_ChangesOnlyWithTheCause(t *testing.T) {
	t.Parallel()
	invalid := func(reason x509.InvalidReason, detail string) error {
		return &tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: reason, Detail: detail}}
	}
	network := func(port int, err error) error {
		return &net.OpError{Op: "read", Net: "tcp", Source: &net.TCPAddr{Port: port}, Addr: &net.TCPAddr{Port: 7400}, Err: err}
	}
	ended := func(text string) error { return status.Error(codes.Unavailable, text) }
	for name, c := range map[string]struct {
		first, next error
		isSame      bool
	}{
		"the present time":      {invalid(x509.Expired, "12:00:01"), invalid(x509.Expired, "12:00:02"), true},
		"the port of a reset":   {network(1, syscall.ECONNRESET), network(2, syscall.ECONNRESET), true},
		"the port of a timeout": {network(1, os.ErrDeadlineExceeded), network(2, os.ErrDeadlineExceeded), true},
		"the port of a stream":  {ended("read tcp :1"), ended("read tcp :2"), true},
		"the name server":       {&net.DNSError{Server: "a"}, &net.DNSError{Server: "b"}, true},
		"the proxy's address":   {&tlsProxyError{addr: "a", cause: net.ErrClosed}, &tlsProxyError{addr: "b", cause: net.ErrClosed}, true},

		"another fault of the certificate":  {invalid(x509.Expired, ""), invalid(x509.IncompatibleUsage, ""), false},
		"another error of the network":      {network(1, syscall.ECONNRESET), network(1, syscall.ECONNREFUSED), false},
		"another response of the authority": {errors.New("starting"), errors.New("read-only"), false},
	} {
		t.Run(name, func(t *testing.T) {
			texts := failureTexts{}
			first := texts.describeFailure(c.first)
			next := texts.describeFailure(c.next)
			require.Equal(t, c.isSame, first == next, "%q, then %q", first, next)
			require.Equal(t, first, texts.describeFailure(c.first))
		})
	}
}
