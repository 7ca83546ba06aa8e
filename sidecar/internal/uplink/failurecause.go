package uplink

import (
	"crypto/x509"
	"errors"
	"io"
	"net"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// failureKind is a kind of error whose text differs between two attempts: it has the present time, a local port,
// or the address of the replica whose turn it was.
type failureKind int

const (
	wrongServer failureKind = iota + 1
	invalidCertificate
	wrongHostName
	failedLookup
	failedSystemCall
	timedOut
	brokenConnection
)

// failureCause is equal for two attempts to connect that have failed for the same reason.
type failureCause struct {
	kind              failureKind
	certificateReason x509.InvalidReason
	errno             syscall.Errno
}

// classifyFailure reports false for an error whose text is its cause, such as a response of the authority.
func classifyFailure(err error) (failureCause, bool) {
	if hasErrorType[*tlsProxyError](err) {
		return failureCause{kind: wrongServer}, true
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		return failureCause{kind: invalidCertificate, certificateReason: invalid.Reason}, true
	}
	if hasErrorType[x509.HostnameError](err) {
		return failureCause{kind: wrongHostName}, true
	}
	if hasErrorType[*net.DNSError](err) {
		return failureCause{kind: failedLookup}, true
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return failureCause{kind: failedSystemCall, errno: errno}, true
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return failureCause{kind: timedOut}, true
	}
	if errors.Is(err, io.EOF) || status.Code(err) == codes.Unavailable {
		return failureCause{kind: brokenConnection}, true
	}
	return failureCause{}, false
}

func hasErrorType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// failureTexts has the first text of each cause since the last session. A waiting job gets only the text, and so
// can tell an unchanged cause from a new one. The log has the error of each attempt.
type failureTexts map[failureCause]string

// describeFailure returns the same text for each error of one cause.
func (t failureTexts) describeFailure(err error) string {
	text := plainReason(err)
	if proxy, ok := errors.AsType[*tlsProxyError](err); ok {
		text = proxy.describeProxy()
	}
	cause, varies := classifyFailure(err)
	if !varies {
		return text
	}
	if t[cause] == "" {
		t[cause] = text
	}
	return t[cause]
}
