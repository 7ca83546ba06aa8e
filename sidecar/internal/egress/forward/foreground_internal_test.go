package forward

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
)

func TestFindAttach_DoesNotDependOnHowTheRequestIsSplit(t *testing.T) {
	t.Parallel()
	const start = "POST /exec/abc/start HTTP/1.1\r\nHost: docker\r\n"
	const create = "POST /containers/web/exec HTTP/1.1\r\nContent-Length: 16\r\n\r\n" + `{"Detach":false}`
	for _, c := range []struct {
		requests []string
		want     int
	}{
		{[]string{"POST /containers/web/attach?stdout=1 HTTP/1.1\r\nHost: docker\r\n\r\n"}, 1},
		{[]string{create, start + "Upgrade: tcp\r\n\r\n"}, 1},
		{[]string{start + "Content-Length: 16\r\n\r\n" + `{"Detach":false}`}, 1},
		{[]string{start + "Content-Length: 15\r\n\r\n" + `{"Detach":true}`, create}, 0},
	} {
		for size := 1; size < 100; size++ {
			r := &attachReader{link: &connection{observer: newObserver(t.Context(), clock.System())}}
			found := 0
			for _, request := range c.requests {
				for piece := range slices.Chunk([]byte(request), size) {
					r.link.observer.noteHTTPRequests(piece)
					if _, isAttach := r.findAttach(piece); isAttach {
						found++
					}
				}
			}
			require.Equal(t, c.want, found, "%q in pieces of %d", c.requests, size)
		}
	}
}
