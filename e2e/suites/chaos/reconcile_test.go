package chaos_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	mrand "math/rand/v2"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/e2e/history"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// operator is somebody on call who settles blocked scopes over the REST API of
// whichever authority answers.
type operator struct {
	world    *world
	client   *http.Client
	token    string
	reopened atomic.Int64
	resolved atomic.Int64
	forced   atomic.Int64
	turn     atomic.Int64
	silent   map[string]time.Time // since when the reports of nodes on a scope are missing
}

// reportTimeout is how long the operator waits for the reports of nodes.
const reportTimeout = 10 * time.Second

func (w *world) newOperator() (*operator, error) {
	a := w.replicas[0].Authority
	pem, err := os.ReadFile(a.CA)
	if err != nil {
		return nil, err
	}
	token, err := os.ReadFile(a.AdminTokenFile)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(pem)
	return &operator{
		world:  w,
		token:  string(token),
		silent: map[string]time.Time{},
		client: &http.Client{
			Timeout:   3 * time.Second,
			Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}, MaxIdleConnsPerHost: 2},
		},
	}, nil
}

// reopenBlockedScopes settles what is blocked, again and again, until ctx is done.
func (p *operator) reopenBlockedScopes(ctx context.Context) {
	for ctx.Err() == nil {
		for _, scope := range p.listScopesToSettle(ctx) {
			p.settleScope(ctx, scope)
		}
		sleep(ctx, 400*time.Millisecond)
	}
}

// listScopesToSettle returns the blocked scopes, and those that the operator has still claimed. A claim
// stays when a node's report opens its scope, because the operator may be at work there.
func (p *operator) listScopesToSettle(ctx context.Context) (scopes []string) {
	blocked := &pb.ListBlockedResponse{}
	if p.call(ctx, http.MethodGet, "blocked", nil, blocked) == nil {
		for _, s := range blocked.GetScopes() {
			scopes = append(scopes, s.GetScope())
		}
	}
	held := &pb.ListLeasesResponse{}
	if p.call(ctx, http.MethodGet, "leases", nil, held) == nil {
		for _, row := range held.GetLeases() {
			isClaim := row.GetLease().GetHolder().GetKind() == string(lease.HolderPerson)
			if scope := row.GetLease().GetScope(); isClaim && !slices.Contains(scopes, scope) {
				scopes = append(scopes, scope)
			}
		}
	}
	return scopes
}

// settleScope claims a scope, says of each effect what the provider knows, and
// reopens it. Whatever fails is tried again in the next round.
func (p *operator) settleScope(ctx context.Context, scope string) {
	claimed := &pb.ReconcileScopeResponse{}
	err := p.call(ctx, http.MethodPost, "reconcile", &pb.ReconcileScopeRequest{CommandId: newID(), Scope: scope, Reason: "on call"}, claimed)
	if err != nil {
		return
	}
	finding := &pb.ResolveScopeRequest{CommandId: newID(), Scope: scope, Reopen: true, Seen: "compared with the provider's log"}
	for _, e := range claimed.GetEvidence().GetEffects() {
		if s := e.GetEffect().GetState(); s == "started" || s == "planned" || s == "unknown" {
			finding.Resolutions = append(finding.Resolutions, &pb.Resolution{Effect: e.GetEffect().GetId(), Outcome: "failed", Seen: "the provider holds no such plan"})
		}
	}
	if silent := claimed.GetEvidence().GetSilentNodes(); len(silent) == 0 {
		delete(p.silent, scope)
	} else if since, known := p.silent[scope]; !known {
		p.silent[scope] = time.Now()
	} else if time.Since(since) > reportTimeout { // a node whose journal was damaged never says all
		finding.WithoutNodes, finding.WithoutReason = silent, "their journals were damaged"
	}
	w := p.world
	w.history.Reopened(history.Reopening{Scope: scope, Epoch: claimed.GetAnswer().GetEpoch(), At: w.history.At(time.Now())})
	if p.call(ctx, http.MethodPost, "resolve", finding, &pb.ResolveScopeResponse{}) == nil {
		p.reopened.Add(1)
		p.resolved.Add(int64(len(finding.Resolutions)))
	}
}

// forceReleaseRepeatedly ends somebody's lease again and again, until ctx is done.
func (p *operator) forceReleaseRepeatedly(ctx context.Context, rng *mrand.Rand) {
	for ctx.Err() == nil {
		sleep(ctx, time.Duration(500+rng.IntN(2000))*time.Millisecond)
		held := &pb.ListLeasesResponse{}
		if p.call(ctx, http.MethodGet, "leases", nil, held) != nil || len(held.GetLeases()) == 0 {
			continue
		}
		l := held.GetLeases()[rng.IntN(len(held.GetLeases()))].GetLease()
		if l.GetPurpose() != "work" {
			continue
		}
		request := &pb.ForceReleaseRequest{CommandId: newID(), Scope: l.GetScope(), Epoch: l.GetEpoch(), Reason: "on call"}
		if p.call(ctx, http.MethodPost, "force-release", request, &pb.ForceReleaseResponse{}) == nil {
			p.forced.Add(1)
		}
	}
}

func newID() string { return ulid.MustNew(ulid.Now(), rand.Reader).String() }

// call asks the authorities in turn.
func (p *operator) call(ctx context.Context, method, path string, in, out proto.Message) error {
	var body io.Reader
	if in != nil {
		text, err := protojson.Marshal(in)
		if err != nil {
			return err
		}
		body = bytes.NewReader(text)
	}
	a := p.world.replicas[int(p.turn.Add(1))%len(p.world.replicas)]
	req, err := http.NewRequestWithContext(ctx, method, "https://"+a.OperatorAPI+"/v1/concurrency/"+path, body)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+p.token)
	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", path, resp.Status, text)
	}
	return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(text, out)
}
