package forward

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/dockerapi"
	"github.com/forgeyard/concurrency/sidecar/ownership"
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

// FuzzFindAttach checks that the pieces of a request lead to the same process as the whole of it, that an id is
// safe in a path, and that the reader keeps a bounded number of bytes.
func FuzzFindAttach(f *testing.F) {
	f.Add([]byte("POST /v1.41/containers/web/attach?stdout=1 HTTP/1.1\r\nHost: docker\r\n\r\n"), uint8(0))
	f.Add([]byte("POST /libpod/exec/abc/start HTTP/1.1\r\nUpgrade: tcp\r\n\r\n"), uint8(6))
	f.Add([]byte("POST /exec/abc/start HTTP/1.1\r\nContent-Length: 16\r\n\r\n"+`{"Detach":false}`), uint8(30))
	f.Add([]byte("POST /containers/../attach?stdout=1 HTTP/1.1\r\n\r\n"), uint8(255))
	f.Fuzz(func(t *testing.T, data []byte, size uint8) {
		whole, isAttach := dockerapi.ParseAttach(data)
		if isAttach {
			require.Regexp(t, `^\w[\w.-]*$`, whole.ID)
			requestLine, _, _ := strings.Cut(string(data), "\r\n")
			require.Contains(t, requestLine, "/"+whole.ID+"/")
		}
		r := &attachReader{link: &connection{observer: newObserver(t.Context(), clock.System())}}
		mustFind := isAttach && len(data) <= maxHeadBytes
		isInFirstRequest := true
		for piece := range slices.Chunk(data, int(size)+1) {
			mustFind = mustFind && isInFirstRequest
			r.link.observer.noteHTTPRequests(piece)
			process, isFound := r.findAttach(piece)
			require.LessOrEqual(t, len(r.unfinished), maxHeadBytes)
			if isFound && mustFind {
				require.Equal(t, whole, process)
				mustFind = false
			}
			isInFirstRequest = r.link.observer.isInsideRequest()
		}
		require.False(t, mustFind, "the request to attach was not found")
	})
}

func TestMayKillWithRightsOfSidecar_NotAtAPathThatAnotherUserHasChosen(t *testing.T) {
	t.Parallel()
	own := ownership.Term{UID: uint32(os.Geteuid())}
	other := ownership.Term{UID: own.UID + 1}
	require.True(t, newUnlistedSocket(own, "/run/docker.sock").mayKillWithRightsOfSidecar())
	require.False(t, newUnlistedSocket(other, "/run/docker.sock").mayKillWithRightsOfSidecar())
	require.True(t, destination{hold: other}.mayKillWithRightsOfSidecar())
}
