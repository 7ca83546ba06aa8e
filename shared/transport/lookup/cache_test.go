package lookup

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// fakeResolver is for tests in virtual time.
type fakeResolver struct {
	cache   Cache
	delay   time.Duration
	address string
	err     error
}

func newFakeResolver(delay time.Duration, address string) *fakeResolver {
	r := &fakeResolver{delay: delay, address: address}
	r.cache.resolve = func(context.Context, string, string) ([]netip.Addr, error) {
		<-time.After(r.delay)
		if r.err != nil {
			return nil, r.err
		}
		return []netip.Addr{netip.MustParseAddr(r.address)}, nil
	}
	return r
}

// lookUp describes the result of the cache, and how long that has taken.
func (r *fakeResolver) lookUp(ctx context.Context) string {
	began := time.Now()
	addresses, err := r.cache.LookupHost(ctx, "db.example")
	if err != nil {
		return fmt.Sprintf("%v after %s", err, time.Since(began))
	}
	return fmt.Sprintf("%v after %s", addresses, time.Since(began))
}

func (r *fakeResolver) awaitAnswer() {
	<-time.After(r.delay)
	synctest.Wait()
}

func TestCache_FallsBackWhileALookupIsLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newFakeResolver(5*time.Second, "192.0.2.1")
		require.Equal(t, "[192.0.2.1] after 5s", r.lookUp(t.Context()))

		r.address = "192.0.2.2"
		require.Equal(t, "[192.0.2.1] after 250ms", r.lookUp(t.Context()))
		require.Equal(t, "[192.0.2.1] after 0s", r.lookUp(t.Context()), "the same lookup is late already")
		r.awaitAnswer()
		require.Equal(t, "[192.0.2.2] after 250ms", r.lookUp(t.Context()))
		r.awaitAnswer()

		r.address = "192.0.2.3"
		r.delay = 10 * time.Millisecond
		require.Equal(t, "[192.0.2.3] after 10ms", r.lookUp(t.Context()), "an answer in time counts at once")
	})
}

func TestCache_DropsAddressesOnlyForAnAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newFakeResolver(0, "192.0.2.1")
		require.Equal(t, "[192.0.2.1] after 0s", r.lookUp(t.Context()))

		r.err = &net.DNSError{Name: "db.example", Err: "server misbehaving", IsTemporary: true}
		require.Equal(t, "[192.0.2.1] after 0s", r.lookUp(t.Context()))

		r.err = &net.DNSError{Name: "db.example", Err: "no such host", IsNotFound: true}
		require.Equal(t, "lookup db.example: no such host after 0s", r.lookUp(t.Context()))

		r.delay = 5 * time.Second
		require.Equal(t, "lookup db.example: no such host after 250ms", r.lookUp(t.Context()), "a former host delays no connection to the others")
		r.awaitAnswer()
	})
}
