package leader_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func (f *fixture) newSharedWrite() request {
	return request{Method: "POST", URL: "http://" + f.settings.ProxyListen + "/cloud/machines", Shared: true}
}

func TestInheritedConnection_OfAStandbyGetsNoHold(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	f.requireRefusal(c.send(f.newSharedWrite()), 412, notLeader)
	old := c.startChild()

	c.lead()
	f.requireRefusal(old.send(f.newSharedWrite()), 412, fmt.Sprint("also open in process ", old.pid))
}

func TestInheritedConnection_OfAnEarlierLeadershipGetsNoHold(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	token := c.lead()
	require.Equal(t, token, c.send(f.newSharedWrite()).Body)
	old := c.startChild()
	require.Equal(t, http.StatusOK, c.send(leaseRequest("")).Status)

	c.lead()
	f.requireRefusal(old.send(f.newSharedWrite()), 412, fmt.Sprint("also open in process ", old.pid))
}
