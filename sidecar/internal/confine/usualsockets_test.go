//go:build linux

package confine

import (
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// newUsualRelay returns that of a default fence, for which only path is a usual socket.
func newUsualRelay(path string) (_ *socketRelay, log *[]string) {
	log = new([]string)
	say := func(format string, args ...any) { *log = append(*log, fmt.Sprintf(format, args...)) }
	r := newSocketRelay(&Network{cfg: Config{Mode: control.Fenced}, explainer: newExplainer(say, nil, nil)})
	r.paths.usual = []string{path}
	return r, log
}

func TestPlanUsualCovers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		canPass, isListed bool
		says              string
	}{
		"covered":        {canPass: true},
		"listed user":    {canPass: true, isListed: true, says: "would take sudo"},
		"sidecar of 0.9": {says: "upgrade the sidecar"},
	} {
		t.Run(name, func(t *testing.T) {
			path := newShortFolder(t) + "/docker.sock"
			listenUnix(t, path)
			r, log := newUsualRelay(path)
			r.isListed = c.isListed
			r.planUsualCovers(jobnet.ProvidersResponse{CanPassUnlistedSockets: c.canPass})
			covered := r.addNewSockets()
			r.close()
			if c.says == "" {
				require.Equal(t, []string{path}, covered)
				require.Empty(t, *log)
				return
			}
			require.Empty(t, covered)
			require.Empty(t, r.listWatched(), "that would need a mount namespace")
			require.Len(t, *log, 1)
			require.Regexp(t, path+".*"+c.says, (*log)[0])
		})
	}
}

func TestReportOpenSockets_NamesOneThatHasAppearedDuringTheJob(t *testing.T) {
	t.Parallel()
	path := newShortFolder(t) + "/docker.sock"
	r, log := newUsualRelay(path)
	r.planUsualCovers(jobnet.ProvidersResponse{})
	require.Empty(t, *log)
	listenUnix(t, path)
	r.close()
	require.Len(t, *log, 1)
}

func TestIsServedOutside(t *testing.T) {
	t.Parallel()
	dir := newShortFolder(t)
	r, _ := newUsualRelay("")

	server := listenUnix(t, dir+"/served")
	require.True(t, r.isServedOutside(dir+"/served"))
	client, err := net.DialUnix("unix", &net.UnixAddr{Name: dir + "/client"}, server.Addr().(*net.UnixAddr))
	require.NoError(t, err)
	defer client.Close()
	first, err := server.Accept()
	require.NoError(t, err)
	defer first.Close()
	require.Equal(t, dir+"/client", first.RemoteAddr().String(), "the probe has made no connection")

	crashed := listenUnix(t, dir+"/crashed")
	crashed.SetUnlinkOnClose(false)
	require.NoError(t, crashed.Close())
	require.Eventually(t, func() bool { return !r.isServedOutside(dir + "/crashed") }, waitTimeout, time.Millisecond) // a fork can hold it

	r.jobSockets, err = os.Open("/proc/self/net/unix")
	require.NoError(t, err)
	defer r.close()
	require.False(t, r.isServedOutside(dir+"/served"), "it is the job's own")
}

func TestFindSockets_FollowsNoLinkOfAnotherUser(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "to give a link to another user")
	dir := newShortFolder(t)
	listenUnix(t, dir+"/bus")
	require.NoError(t, os.Symlink("bus", dir+"/mysql.sock"))
	paths := socketPaths{usual: []string{dir + "/mysql.sock"}}
	require.Contains(t, paths.findSockets(), dir+"/bus")
	require.NoError(t, os.Lchown(dir+"/mysql.sock", 70001, 70001))
	require.Empty(t, paths.findSockets())
}

func TestListDatabasePatterns_HasThoseOfTheVariables(t *testing.T) {
	t.Parallel()
	dir := newShortFolder(t) + "/[a]"
	require.NoError(t, os.Mkdir(dir, 0o700))
	listenUnix(t, dir+"/.s.PGSQL.5433")
	listenUnix(t, dir+"/my")
	patterns := listDatabasePatterns(map[string]string{"PGHOST": dir + "/", "MYSQL_UNIX_PORT": dir + "/my"})
	require.Subset(t, expandPatterns(patterns...), []string{dir + "/.s.PGSQL.5433", dir + "/my"})
}
