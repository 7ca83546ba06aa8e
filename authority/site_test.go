package authority

import (
	"crypto/tls"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/authority/internal/sites/transport"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const questionsPath = "/v1/sites/questions"

func TestSitesGoOnAfterARotationOfKeyAndCA(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		east, west := pair(t, kind)
		before := west.introduction().GetCode()
		for _, s := range []*testSite{east, west} { // both at once, so that neither has heard of it
			s.stop()
			require.NoError(t, setup.RotateSiteKey(s.cfg.Site.KeyFile))
			_, err := RotateCA(s.cfg.TLS, time.Now())
			require.NoError(t, err)
			_, err = RenewServer(t.Context(), s.cfg, nil, time.Now(), true)
			require.NoError(t, err)
			_, err = RetireCA(t.Context(), s.cfg, time.Now(), true)
			require.NoError(t, err)
		}
		west.start()
		east.start().awaitServing()
		require.NotEqual(t, before, west.introduction().GetCode())
		eventually(t, func(t require.TestingT) {
			require.Equal(t, west.sites(t).GetCode(), east.sites(t).GetSites()[0].GetCode())
			require.Equal(t, east.sites(t).GetCode(), west.sites(t).GetSites()[0].GetCode())
		})

		for _, s := range []*testSite{west, east} {
			require.NoError(t, setup.RetireSiteKeys(s.cfg.Site.KeyFile))
			s.start()
		}
		east.awaitServing()
	})
}

func TestASiteWithAnotherKeyIsRefusedUntilItIsAddedAgain(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		east, west := pair(t, kind)
		east.cfg.Site.KeyFile += ".new"
		require.NoError(t, setup.MakeSiteKey(east.cfg.Site.KeyFile, nil))
		east.start()
		eventually(t, func(t require.TestingT) {
			for _, s := range []*testSite{east, west} {
				require.Contains(t, s.sites(t).GetSites()[0].GetFailure(), "no key that is stored for site east; if that site has a new key, add it again")
			}
		})
		require.Equal(t, "unconfirmed", east.acme(t).GetCondition())
		require.NotZero(t, east.logs.FilterMessage("a site does not respond").Len())
		west.add(east)
		east.awaitServing()
	})
}

func TestOnlyAWholeQuestionOfAKnownSiteIsAnswered(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		east, west := pair(t, kind)
		north := newTestSite(t, StoreSQLite, "north").start()
		eventually(t, func(t require.TestingT) {
			_, err := north.JoinSite(north.admin, east.introduction())
			require.ErrorContains(t, err, `it refuses: site east does not know a site "north"`)
		})
		question := east.question()
		head, rest, _ := strings.Cut(question, ".")
		for _, c := range []struct {
			to         *testSite
			body, want string
			status     int
		}{
			{west, question, "", http.StatusOK},
			{east, question, "does not know a site", http.StatusForbidden},
			{west, head + ".AAAA" + rest, "changed after site east signed it", http.StatusForbidden},
			{west, "", "not a message of a site", http.StatusForbidden},
			{west, question + strings.Repeat(" ", 64<<10), "65536 without the header", http.StatusRequestEntityTooLarge},
			{west, east.answer(west.question()), "a question was expected", http.StatusConflict},
		} {
			eventually(t, func(t require.TestingT) {
				status, text := c.to.call(t, http.MethodPost, questionsPath, c.body)
				require.Contains(t, text, c.want)
				require.Equal(t, c.status, status)
			})
		}
	})
}

func TestOnlyAKnownSiteMaySendALongQuestion(t *testing.T) {
	t.Parallel()
	east, west := pair(t, StoreSQLite)
	send := func(t require.TestingT, from *testSite, size int) error {
		link, err := from.newSiteTransport()
		require.NoError(t, err)
		to, err := west.newSiteTransport()
		require.NoError(t, err)
		q := sites.Message{ID: strings.Repeat("x", size), Credentials: link.Credentials(), From: "east", To: "west", Founder: "east"}
		_, err = link.Ask(east.admin, domain.Peer{Name: "west", Address: "https://" + west.at.OperatorAPI, Credentials: to.Credentials()}, q)
		return err
	}
	impostor := newTestSite(t, StoreSQLite, "east").start()
	eventually(t, func(t require.TestingT) { require.NoError(t, send(t, east, 100<<10)) })
	eventually(t, func(t require.TestingT) {
		require.ErrorContains(t, send(t, impostor, 100<<10), "no key that is stored")
	})
	eventually(t, func(t require.TestingT) {
		require.ErrorContains(t, send(t, east, transport.MaxQuestion*3/4), "at most 4194304 bytes")
	})
}

func (s *testSite) question() (text string) {
	to := s.sites(s.t).GetSites()[0].GetName()
	eventually(s.t, func(t require.TestingT) {
		q, err := s.WriteQuestion(s.admin, &pb.WriteQuestionRequest{Site: to})
		require.NoError(t, err)
		text = q.GetLetter()
	})
	return text
}

func (s *testSite) answer(question string) (text string) {
	eventually(s.t, func(t require.TestingT) {
		var status int
		status, text = s.call(t, http.MethodPost, questionsPath, question)
		require.Equal(t, http.StatusOK, status, text)
	})
	return text
}

func TestS6_ARepeatedQuestionOrAnswerConfirmsNoLaterStart(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		east, west := pair(t, kind)
		west.stop()
		question := east.start().question()
		east.stop()
		west.start()
		answers := []string{west.answer(question), west.answer(question)}
		west.stop()
		east.start()
		for _, a := range answers {
			eventually(t, func(t require.TestingT) {
				got, err := east.LearnAnswer(east.admin, &pb.ReadLetterRequest{Letter: a})
				require.NoError(t, err)
				require.Empty(t, got.GetCounted())
			})
		}
		require.Equal(t, "unconfirmed", east.acme(t).GetCondition())
	})
}

func TestASiteThatWaitsIsReadyAndKeepsSidecarsInTheQueue(t *testing.T) {
	t.Parallel()
	east, west := pair(t, StoreSQLite)
	west.stop()
	east.stop()
	began := clock.System().Boot()
	east.start()
	eventually(t, func(t require.TestingT) { require.NoError(t, east.checkReady()) })
	require.Equal(t, "unconfirmed", east.acme(t).GetCondition())

	conn, err := tls.Dial("tcp", east.at.Nodes, east.tls)
	require.NoError(t, err)
	defer conn.Close()
	if clock.System().Boot().Sub(began) < nodesWait {
		require.NoError(t, east.state.engine.Load().CheckRenewalsAllowed(), "the sidecar would be refused")
	}
}

func TestSitesAddSaysWhatIsWrongWithACertificate(t *testing.T) {
	t.Parallel()
	east, west := newTestSite(t, StoreSQLite, "east").start(), newTestSite(t, StoreSQLite, "west")
	company, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	roots := t.TempDir()
	require.NoError(t, company.Save(roots))
	code := west.start().introduction().GetCode()
	refused := func(hosts setup.Hosts, want string) {
		require.NoError(t, setup.WriteServer(company, hosts, time.Now(), time.Hour, west.cfg.TLS.Certificate, west.cfg.TLS.Key))
		in := &pb.MeetSiteRequest{Name: "west", Address: west.start().at.OperatorAPI, Code: code}
		eventually(t, func(t require.TestingT) {
			_, err := east.AddSite(east.admin, in)
			require.ErrorContains(t, err, want)
		})
		require.Empty(t, east.sites(t).GetSites())
	}
	local, err := setup.ParseHosts(nil)
	require.NoError(t, err)
	refused(setup.Hosts{Names: []string{"west.example"}}, "ca renew-server --host")
	refused(local, "in site.ca_file here")

	east.cfg.Site.CAFile = filepath.Join(roots, "ca.pem")
	east.start()
	eventually(t, func(t require.TestingT) {
		_, err := east.AddSite(east.admin, &pb.MeetSiteRequest{Name: "west", Address: west.at.OperatorAPI, Code: code})
		require.NoError(t, err)
	})
}

func TestAnAuthorityWithoutANameHasNoCard(t *testing.T) {
	t.Parallel()
	status, text := newTestSite(t, StoreSQLite, "").start().call(t, http.MethodGet, "/v1/sites/card", "")
	require.Equal(t, http.StatusNotFound, status)
	require.Contains(t, text, "set site.name")
}

func TestTheDatabaseOfASiteRefusesAnotherNameBeforeItRaisesAnything(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		east := newTestSite(t, kind, "east").start()
		east.add(newTestSite(t, StoreSQLite, "west").start())
		before := east.state.engine.Load().History().Generation
		east.stop()
		for _, other := range []SiteConfig{{}, {Name: "north", KeyFile: east.cfg.Site.KeyFile, DownFor: time.Minute}} {
			cfg := east.cfg
			cfg.Site = other
			a, err := New(cfg, zap.NewNop())
			require.NoError(t, err)
			require.ErrorContains(t, a.Run(t.Context()), `must be "east", because the database belongs to that site`)
		}
		s, err := openStore(t.Context(), east.cfg, clock.System())
		require.NoError(t, err)
		defer s.Close()
		r, err := s.ReadSites(t.Context())
		require.NoError(t, err)
		require.Equal(t, before, r.Generation)
	})
}

func TestARestoredStoreGetsItsSitesBackFromTheOutsideMemory(t *testing.T) {
	t.Parallel()
	east := newTestSite(t, StoreSQLite, "east").start()
	east.stop()
	folder, backup := filepath.Dir(east.cfg.Store.Path), t.TempDir()
	require.NoError(t, os.CopyFS(backup, os.DirFS(folder)))
	east.start().add(newTestSite(t, StoreSQLite, "west").start())
	east.stop()
	require.NoError(t, os.RemoveAll(folder))
	require.NoError(t, os.CopyFS(folder, os.DirFS(backup)))
	east.start()
	eventually(t, func(t require.TestingT) { require.Len(t, east.sites(t).GetSites(), 1) })
}
