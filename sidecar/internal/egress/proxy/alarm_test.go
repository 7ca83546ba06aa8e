package proxy_test

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/egresstest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// raiseFalseAlarm raises an alarm at one check, and confirms the hold when the call waits.
func (b *bench) raiseFalseAlarm(check int) *egresstest.Witness {
	w := egresstest.AttachWitness(b.gate, &b.hold)
	w.ConfirmEachWait(b.t, b.gateWaits)
	w.RaiseAlarmAt(check)
	return w
}

func TestFalseAlarm_FailsNoWriteWithoutAGrace(t *testing.T) {
	t.Parallel()
	atomic := []route.Route{{Name: "put", Path: "/plan", Kind: route.Mutation, Atomic: true}}
	for name, body := range map[string]string{"short": "plan", "streamed": strings.Repeat("x", 2<<20)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			egresstest.AtEachCheck(t, func(t *testing.T, check int) *egresstest.Witness {
				up := startRecorder(t, nil)
				b := setup(t, up.addr, options{routes: atomic})
				w := b.raiseFalseAlarm(check)
				resp, text := b.sendRequest("PUT", "/plan", body)
				require.Equal(t, http.StatusOK, resp.StatusCode, text)
				require.Equal(t, body, (<-up.got).body)
				up.requireNoRequest(t)
				return w
			})
		})
	}
}

func TestFalseAlarm_FailsNoGRPCCall(t *testing.T) {
	t.Parallel()
	for name, header := range map[string][]string{"streamed": nil, "with a key": {"idempotency-key", "k"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			egresstest.AtEachCheck(t, func(t *testing.T, check int) *egresstest.Witness {
				up := startGRPCProvider(t)
				b := setup(t, up.addr, options{})
				w := b.raiseFalseAlarm(check)
				_, err := b.dialGRPC(false).UnaryCall(metadata.AppendToOutgoingContext(t.Context(), header...), &testpb.SimpleRequest{})
				require.NoError(t, err)
				require.Len(t, up.receivedMetadata(), 1)
				return w
			})
		})
	}
}

func TestAlarm_KeepsAWriteUnsentUntilItsHoldIsLost(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	egresstest.AttachWitness(b.gate, &b.hold).RaiseAlarmAt(1)
	c := b.startRequest("PUT", "plan")
	<-b.gateWaits
	b.loseHold(ownership.Expired)
	require.Equal(t, http.StatusPreconditionFailed, c.readResponse().StatusCode)
	up.requireNoRequest(t)
}

func TestAlarm_KeepsTheHeadOfAGRPCCallUnsentOnItsConnection(t *testing.T) {
	t.Parallel()
	cert, roots := newLoopbackCertificate(t)
	var w *egresstest.Witness
	up := startGRPCProvider(t, grpc.Creds(credentials.NewTLS(&tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			w.RaiseAlarmAt(1)
			return &cert, nil
		},
	})))
	b := setup(t, up.addr, options{roots: roots})
	w = egresstest.AttachWitness(b.gate, &b.hold)
	go func() {
		<-b.gateWaits
		b.loseHold(ownership.Expired)
	}()
	var tail metadata.MD
	_, err := b.dialGRPC(false).UnaryCall(t.Context(), &testpb.SimpleRequest{}, grpc.Trailer(&tail))
	require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
	require.Equal(t, []string{"lost"}, tail["forgeyard-refusal"])
	require.Empty(t, up.receivedMetadata())
}
