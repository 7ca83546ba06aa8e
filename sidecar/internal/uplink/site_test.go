package uplink_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
)

func (r *replica) answerRegistration(t *testing.T, a *pb.Registered) *stream {
	t.Helper()
	s := r.next(t)
	s.answer(&pb.DownFrame{Seq: s.frame().GetSeq(), Body: &pb.DownFrame_Registered{Registered: a}})
	return s
}

func TestAnotherSiteIsLeftForTheNextAddress(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	west := serveReplica(t, pki)
	old := serveReplica(t, pki)
	east := serveReplica(t, pki)
	found := make(chan string, 16)
	f := runWith(t, pki, newRegistrar(), func(c *uplink.Config) {
		c.Addresses = []string{west.addr, old.addr, east.addr}
		c.Site = "east"
		c.WrongSite = func(site string) { found <- site }
	})
	f.passAll()

	west.answerRegistration(t, &pb.Registered{Code: string(lease.Rejected), Reason: string(lease.NodeRevoked), Site: "west"})
	told := receive(t, f.registrar.waiting)
	require.Equal(t, lease.WrongSite, told.Reason, "a revocation by another site would end the holds")
	require.Equal(t, "at "+west.addr+`: authority.site is "east", and the authority is site "west"`, told.Detail)
	require.Equal(t, "west", receive(t, found))

	s := old.next(t)
	require.EqualValues(t, 2, s.frame().GetRegister().GetProtocolMin(), "with version 1 it would open a session")
	s.end(status.Error(codes.FailedPrecondition, "no common version"))
	require.Equal(t, "no common version", receive(t, f.registrar.failures))

	east.answerRegistration(t, &pb.Registered{Code: string(lease.Registered), Abilities: compat.List(), Session: "of-east", Site: "east"})
	require.Equal(t, "of-east", receive(t, f.registrar.registered).Session)
}

func TestWithoutASiteAnyAuthorityIsUsedAndNamed(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	f := run(t, pki, newRegistrar(), r.addr)
	f.connected(r.answerRegistration(t, &pb.Registered{Code: string(lease.Registered), Abilities: compat.List(), Session: "s1", Site: "west"}))
	require.Equal(t, "west", f.Site())
}

func TestASiteThatWaitsIsAskedAgainSoonAndNotForEver(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	f := run(t, pki, newRegistrar(), r.addr)
	refuse := func() {
		s := r.next(t)
		receive(t, r.tunnels)
		s.answer(&pb.DownFrame{Seq: s.frame().GetSeq(), Body: &pb.DownFrame_Fault{Fault: &pb.Fault{Message: "east came back", Reason: string(lease.SiteWaits)}}})
		require.Equal(t, lease.Answer{Code: lease.Busy, Reason: lease.SiteWaits, Detail: "east came back"}, receive(t, f.registrar.waiting))
	}
	for range 40 {
		refuse()
		require.Less(t, f.pass(), maxPause/6)
	}
	refuse()
	require.GreaterOrEqual(t, f.pass(), maxPause/2)
}

func TestACertificateOfAnAuthorityWithoutTheSiteIsNotKept(t *testing.T) {
	t.Parallel()
	e, enrolment := serveEnrolment(t, "join-1")
	enrolment.Site = "east"
	_, err := enrolment.open(t)
	require.Equal(t, "east", receive(t, e.asked).GetSite())
	require.ErrorContains(t, err, `authority.site is "east", and the authority has no site.name`)
	files, err := os.ReadDir(enrolment.dir)
	require.NoError(t, err)
	require.Empty(t, files)
}
