package control

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
)

// FlushAddressRequest and an address ask the relay to respond when the sidecar has what was sent there.
const FlushAddressRequest = "flush "

// FlushSocketsRequest asks the same for the real paths of all unix:// providers, and for UDP.
const FlushSocketsRequest = "flush unix"

// StillFlushing precedes that response once in each FlushReportInterval.
const StillFlushing = "flushing"

// FlushReportInterval is short against flushSilenceTimeout.
const FlushReportInterval = 5 * time.Second

// flushSilenceTimeout is for a relay that is paused.
const flushSilenceTimeout = 20 * time.Second

// undeliveredResponse is followed by a cause, a space and a provider.
const undeliveredResponse = "undelivered "

// SendFlushResult is the relay's response to a flush.
func (c Conn) SendFlushResult(failure *undelivered.Failure) {
	response := Accepted
	if failure != nil {
		response = undeliveredResponse + string(failure.Cause) + " " + failure.Provider
	}
	_ = c.Send(response, nil) // the next Receive fails too
}

// Flush blocks until the relay has passed on what was sent to unix sockets and to these addresses, which are by the
// name of their provider. It returns nil if nothing is lost, and outside a confined job. It calls onFlush before each
// provider.
func Flush(ctx context.Context, addresses map[string]string, onFlush func(provider string)) *undelivered.Failure {
	c, err := dialRelay()
	if err != nil {
		return nil
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if failure := c.flush(FlushSocketsRequest, "unix://"); failure != nil {
		return failure
	}
	for provider, address := range addresses {
		onFlush(provider)
		if failure := c.flush(FlushAddressRequest+address, provider); failure != nil {
			failure.Provider = provider // the relay knows only the names of its own run
			return failure
		}
	}
	return nil
}

func (c Conn) flush(request, provider string) *undelivered.Failure {
	response := StillFlushing
	err := c.Send(request, nil)
	for err == nil && response == StillFlushing {
		_ = c.SetReadDeadline(clock.System().Now().Add(flushSilenceTimeout)) // a closed socket fails in the read
		response, _, err = c.Receive()
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return &undelivered.Failure{Provider: provider, Cause: undelivered.NotPassedOn}
	}
	if err != nil {
		return &undelivered.Failure{Provider: provider, Cause: undelivered.Interrupted}
	}
	fields, hasFailed := strings.CutPrefix(response, undeliveredResponse)
	if !hasFailed {
		return nil
	}
	cause, provider, _ := strings.Cut(fields, " ")
	return &undelivered.Failure{Provider: provider, Cause: undelivered.Cause(cause)}
}
