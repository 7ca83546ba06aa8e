package nodeapi

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/engine/storehealth"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/forgeyard/concurrency/shared/transport/outbox"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// Sessions serves SessionService.
type Sessions struct {
	pb.UnsafeSessionServiceServer
	pb.UnsafeHistoryServiceServer

	Coordinator *nodes.Coordinator
	// Operator explains requests.
	Operator    *operator.Coordinator
	Connections *connections.Registry
	AuthorityID string
	// Site is empty if the authority is no site.
	Site      string
	LockDelay time.Duration
	Log       *zap.Logger
	// Clock paces the end of the streams at a stop. If it is nil, all end at once.
	Clock clock.Clock
	// TokenSigner is nil if nothing is signed.
	TokenSigner *TokenSigner
	// Health takes the reports of nodes, and must not block. If it is nil, they are dropped.
	Health func(store.HealthReport)
	// MaxClockBehind is added to those reports.
	MaxClockBehind time.Duration
	// Tracer is nil if nothing is traced.
	Tracer *tracing.Tracer

	streams streamGroup
	// newsStreams has each *stream as a key whose sidecar takes news, also while its registration waits.
	newsStreams sync.Map
}

var _ pb.SessionServiceServer = (*Sessions)(nil)

// Open serves the session of a sidecar without a direct stream.
func (s *Sessions) Open(g grpc.BidiStreamingServer[pb.OpenRequest, pb.OpenResponse]) error {
	return s.serveSession(g.Context(), g)
}

func (s *Sessions) serveSession(ctx context.Context, messages messageStream) error {
	peer, ok := peerFromContext(ctx)
	if !ok {
		return status.Error(codes.Unauthenticated, "no node certificate")
	}
	stop, leave, ok := s.streams.addStream()
	if !ok {
		return status.Error(codes.Unavailable, "the authority is stopping")
	}
	defer leave()
	st := &stream{
		stop:      stop,
		service:   s,
		peer:      peer,
		messages:  messages,
		responses: outbox.New[*pb.DownFrame](),
		permits:   make(chan struct{}, maxOutstanding),

		backlog:        outbox.New[*pb.UpFrame](),
		backlogBytes:   semaphore.NewWeighted(maxBacklogBytes),
		backlogPermits: make(chan struct{}, maxOutstanding-heartbeatPermits),
	}
	defer func() {
		if st.unregister != nil {
			st.unregister()
		}
	}()
	err := st.run(ctx)
	s.Log.Info("session stream ended", zap.String("node", peer.Node), zap.String("session", st.session), zap.Error(err))
	return err
}

// Shutdown ends every stream: outstanding requests get their responses, within ctx, and nothing
// more is read. Later streams are rejected.
func (s *Sessions) Shutdown(ctx context.Context) {
	s.streams.clock = s.Clock
	s.streams.stopAndWait(ctx)
}

// AnnounceStoreFailures tells the sidecars every second why the store fails, until ctx is done. A request behind a
// lock gets its own error too late for a job that does not wait.
func (s *Sessions) AnnounceStoreFailures(ctx context.Context, judgeStore func() storehealth.Status) {
	for clock.Wait(ctx, s.Clock, time.Second) == nil {
		health := storehealth.ReadConfirmed(ctx, s.Clock, judgeStore)
		if !health.IsFailing() {
			continue
		}
		news := &pb.News{StoreFailure: health.DescribeForJob()}
		for st := range s.newsStreams.Range {
			st.(*stream).pushNews(news)
		}
	}
}

// handleRegister handles the first frame. Any result other than registered or resumed leaves the
// stream without a session, so that its next frame ends it.
func (s *stream) handleRegister(ctx context.Context, f *pb.UpFrame) error {
	r := f.GetRegister()
	if r == nil {
		return status.Error(codes.FailedPrecondition, "the first frame must be register")
	}
	protocol, err := negotiateProtocol(r)
	if err != nil {
		return err
	}
	if refusal := s.service.checkSite(r); refusal != nil {
		s.responses.Put(&pb.DownFrame{Seq: f.GetSeq(), Body: &pb.DownFrame_Registered{Registered: refusal}})
		return nil
	}
	takesNews := slices.Contains(r.GetAbilities(), string(compat.News))
	if takesNews {
		s.service.newsStreams.Store(s, nil)
		context.AfterFunc(ctx, func() { s.service.newsStreams.Delete(s) })
	}
	a, _, err := s.service.Coordinator.Register(ctx, s.caller(), fromRegister(r, remoteAddress(ctx)))
	if err != nil {
		s.responses.Put(&pb.DownFrame{Seq: f.GetSeq(), Body: toFault(err)})
		return nil
	}
	answer := &pb.Registered{
		Code:             string(a.Code),
		Reason:           string(a.Reason),
		Detail:           a.Detail,
		Protocol:         protocol,
		Version:          wire.ToVersion(a.Version),
		AuthorityId:      s.service.AuthorityID,
		RetryAfter:       durationpb.New(a.RetryAfter),
		LockDelay:        durationpb.New(s.service.LockDelay),
		RenewCertificate: s.service.Coordinator.Outdated(s.caller()),
		Abilities:        compat.List(),
		Site:             s.service.Site,
	}
	if (a.Code == lease.Registered || a.Code == lease.Resumed) && a.Session != nil {
		s.session = a.Session.ID
		s.nonce = r.GetNonce()
		answer.Session = a.Session.ID
		s.joinGeneration = a.Version.Generation
		remote := s.peer.Remote
		if takesNews {
			remote = pushRemote{remote, s}
		}
		s.unregister = s.service.Connections.Join(connections.Node{Name: s.peer.Node, Tenants: s.peer.Tenants}, s.session, remote)
		s.service.Log.Info("session "+string(a.Code), zap.String("node", s.peer.Node), zap.String("session", s.session),
			zap.String("software", r.GetSoftware()), zap.Strings("lacks", compat.Lacking(r.GetAbilities())))
	}
	s.responses.Put(&pb.DownFrame{Seq: f.GetSeq(), Body: &pb.DownFrame_Registered{Registered: answer}})
	return nil
}

func fromRegister(r *pb.Register, address string) nodes.Registration {
	out := nodes.Registration{
		Address:     address,
		OneJob:      r.GetOneJob(),
		CommandID:   r.GetCommandId(),
		Nonce:       r.GetNonce(),
		BootID:      r.GetBootId(),
		LockFile:    lease.LockFile{Device: r.GetLockDevice(), Inode: r.GetLockInode()},
		TTL:         r.GetTtl().AsDuration(),
		Resume:      r.GetResumeSession(),
		ResumeNonce: r.GetResumeNonce(),
		Software:    r.GetSoftware(),
		Grace:       r.GetGrace().AsDuration(),
	}
	for _, have := range r.GetReceipts() {
		out.Receipts = append(out.Receipts, nodes.Receipt{
			Scope: have.GetScope(),
			Epoch: epoch.Epoch(have.GetEpoch()),
			Seal:  have.GetSeal(),
		})
	}
	for _, h := range r.GetResetHooks() {
		out.ResetHooks = append(out.ResetHooks, store.ResetHook{Match: h.GetMatch(), Heals: h.GetHeals()})
	}
	return out
}

// handleFrame blocks until it has the response.
func (s *stream) handleFrame(ctx context.Context, f *pb.UpFrame) *pb.DownFrame {
	if fetch := f.GetFetchSet(); fetch != nil {
		return s.handleFetchSet(ctx, fetch)
	}
	if err := compat.Receive(compat.Authority, f); err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return s.handleCheckedFrame(ctx, f)
}

// handleCheckedFrame takes only frames without unknown fields: an ignored field could change the
// decision.
func (s *stream) handleCheckedFrame(ctx context.Context, f *pb.UpFrame) *pb.DownFrame {
	switch b := f.GetBody().(type) {
	case *pb.UpFrame_Command:
		return s.handleCommand(ctx, b.Command)
	case *pb.UpFrame_Confirm:
		return s.handleConfirm(ctx, b.Confirm)
	case *pb.UpFrame_Evidence:
		return s.handleEvidenceQuery(ctx, b.Evidence)
	case *pb.UpFrame_Waiting:
		return s.handleWaitingQuery(ctx, b.Waiting)
	case *pb.UpFrame_Blocked:
		return s.handleBlockedQuery(ctx, b.Blocked)
	case *pb.UpFrame_Owner:
		return s.handleOwnerQuery(b.Owner)
	case *pb.UpFrame_DevicePaths:
		return s.handleDevicePathsQuery()
	case *pb.UpFrame_Devices:
		return s.handleDevicesQuery(ctx, b.Devices)
	case *pb.UpFrame_Explain:
		return s.handleExplainQuery(ctx, b.Explain)
	case *pb.UpFrame_Idempotency:
		return s.handleIdempotency(ctx, b.Idempotency)
	}
	return &pb.DownFrame{Body: toFault(&input.Error{Field: "body", Problem: "must be given"})}
}

// checkOwnSession fails unless the session is the one registered on this stream.
func (s *stream) checkOwnSession(session, nonce string) error {
	if session == s.session && nonce == s.nonce {
		return nil
	}
	return &input.Error{Field: "session", Value: session, Problem: "must be the session that is registered on this stream, " + s.session + ", with its nonce"}
}

func (s *stream) handleFetchSet(ctx context.Context, f *pb.FetchSet) *pb.DownFrame {
	if err := s.checkOwnSession(f.GetSession(), f.GetNonce()); err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	set, err := s.service.Coordinator.FetchSet(ctx, s.caller(), f.GetSession(), f.GetNonce(), slices.Concat(f.GetKnown(), f.GetRequests()))
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	if set.Refused != lease.NoReason {
		return &pb.DownFrame{Body: &pb.DownFrame_Set{Set: &pb.LeaseSet{
			Session: f.GetSession(),
			Code:    string(lease.Rejected),
			Reason:  string(set.Refused),
			Detail:  set.Detail,
		}}}
	}
	out := &pb.LeaseSet{
		Session:   set.Session.ID,
		Version:   wire.ToVersion(set.Version),
		Remaining: durationpb.New(set.Remaining),
		Code:      string(lease.Done),
		History:   set.History,
	}
	for _, l := range set.Leases {
		out.Leases = append(out.Leases, wire.ToLease(l, set.Now))
	}
	for _, e := range set.Ended {
		out.Ended = append(out.Ended, &pb.Ended{Lease: wire.ToLease(e.Lease, time.Time{}), Successor: wire.ToSummary(e.SuccessorSummary())})
	}
	blocks := s.service.Coordinator.IdentifyBlocks(ctx, set.Waiters...)
	for _, w := range set.Waiters {
		out.Waiting = append(out.Waiting, toWaiting(coordinator.QueuedRequest{Waiter: w}, blocks, set.Now))
	}
	for _, l := range set.Owed {
		out.Owed = append(out.Owed, wire.ToLease(l, time.Time{}))
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Set{Set: out}}
}

// overloadRetryAfter is how long a sidecar should wait when the queues are full. It adds up to as
// much again as jitter.
const overloadRetryAfter = time.Second

// toFault returns the response to a request that was not decided.
func toFault(err error) *pb.DownFrame_Fault {
	var wait *durationpb.Duration
	reason := lease.NoReason
	if _, ok := errors.AsType[*compat.OutdatedError](err); ok {
		reason = lease.UpgradeNeeded
	}
	malformed := reason != lease.NoReason || coordinator.IsMalformed(err)
	if errors.Is(err, domaincache.ErrWaits) {
		reason = lease.SiteWaits
	}
	if errors.Is(err, engine.ErrOverloaded) {
		wait = durationpb.New(overloadRetryAfter)
	}
	return &pb.DownFrame_Fault{Fault: &pb.Fault{
		RetryAfter:     wait,
		Message:        coordinator.PublicErrorText(err),
		Reason:         string(reason),
		Malformed:      malformed,
		OutcomeUnknown: errors.Is(err, store.ErrOutcomeUnknown) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled),
	}}
}

// handleWaitingQuery returns the state and queue position of a request of this session.
func (s *stream) handleWaitingQuery(ctx context.Context, q *pb.WaitingQuery) *pb.DownFrame {
	p, err := s.service.Coordinator.Waiting(ctx, s.caller(), s.session, q.GetRequest())
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	blocks := s.service.Coordinator.IdentifyBlocks(ctx, p.Waiter)
	waiting := toWaiting(p, blocks, s.service.Coordinator.StoreNow())
	if !p.IsBrief {
		waiting.Forecast, err = s.service.Operator.DescribeWait(ctx, p.Waiter)
	}
	if err != nil { // the node still needs the state of its request
		s.service.Log.Warn("no forecast for a waiting job", zap.String("request", p.Waiter.ID), zap.Error(err))
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Waiting{Waiting: waiting}}
}

// toWaiting converts a request for its own node. blocks is the result of IdentifyBlocks.
func toWaiting(p coordinator.QueuedRequest, blocks map[string]string, now time.Time) *pb.Waiting {
	out := rpc.ToWaiting(p, now)
	if id, isBlocked := blocks[p.Waiter.ID]; isBlocked {
		out.BlockId = new(id)
	}
	return out
}

// Protocol versions that this build speaks. Since version 2 it compares the site of a registration.
const (
	ProtocolMin = 1
	ProtocolMax = 2
)

// negotiateProtocol returns the highest protocol that both sides speak. Without one, the error names the side
// to upgrade. It is the detail of the sidecar's session from then on.
func negotiateProtocol(r *pb.Register) (uint32, error) {
	protocol := min(r.GetProtocolMax(), ProtocolMax)
	if protocol >= max(ProtocolMin, r.GetProtocolMin()) {
		return protocol, nil
	}
	older := compat.Sidecar
	if r.GetProtocolMin() > ProtocolMax {
		older = compat.Authority
	}
	return 0, status.Errorf(codes.FailedPrecondition, "no common version of the protocol: the sidecar speaks %d to %d, the authority %d to %d; upgrade the %s",
		r.GetProtocolMin(), r.GetProtocolMax(), ProtocolMin, ProtocolMax, older)
}

// checkSite returns the refusal of a registration that is meant for another site, or nil. It comes
// before everything else, so that nothing of the node is checked or stored here.
func (s *Sessions) checkSite(r *pb.Register) *pb.Registered {
	why := rpc.SiteMismatch(r.GetSite(), s.Site)
	if why == "" {
		return nil
	}
	return &pb.Registered{Code: string(lease.Rejected), Reason: string(lease.WrongSite), Detail: why, Site: s.Site}
}

// handleOwnerQuery says whether this site grants some scopes.
func (s *stream) handleOwnerQuery(q *pb.CheckOwnerRequest) *pb.DownFrame {
	why, err := s.service.Coordinator.WhyNotOwner(s.caller(), q.GetScopes())
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Owner{Owner: &pb.CheckOwnerResponse{Owner: why == "", Detail: why}}}
}

// streamGroup stops the running streams and waits for them. Its zero value is ready, and stops all
// of them at once.
type streamGroup struct {
	clock clock.Clock // of the gaps; nil: none

	mu       sync.Mutex
	streams  map[chan struct{}]struct{} // closed when that stream has to stop
	stopping bool
	running  sync.WaitGroup
}

// Streams are stopped one after the other, so that the other replicas do not get all reconnects at
// once (FC-41).
const (
	stopGap       = time.Millisecond // between two streams
	maxStopSpread = 2 * time.Second  // until the last one is signalled
)

// addStream returns ok false once the shutdown has begun.
func (d *streamGroup) addStream() (stop <-chan struct{}, leave func(), ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopping {
		return nil, nil, false
	}
	if d.streams == nil {
		d.streams = map[chan struct{}]struct{}{}
	}
	own := make(chan struct{})
	d.streams[own] = struct{}{}
	d.running.Add(1)
	return own, func() {
		d.mu.Lock()
		delete(d.streams, own)
		d.mu.Unlock()
		d.running.Done()
	}, true
}

// stopAndWait waits within ctx. It is idempotent.
func (d *streamGroup) stopAndWait(ctx context.Context) {
	d.signalStreams(ctx)
	done := make(chan struct{})
	go func() {
		d.running.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// signalStreams signals each stream once, with gaps until ctx ends.
func (d *streamGroup) signalStreams(ctx context.Context) {
	d.mu.Lock()
	first := !d.stopping
	d.stopping = true
	var streams []chan struct{}
	for own := range d.streams {
		streams = append(streams, own)
	}
	d.mu.Unlock()
	if !first || len(streams) == 0 {
		return
	}
	gap := min(stopGap, maxStopSpread/time.Duration(len(streams)))
	for _, own := range streams {
		close(own)
		d.waitGap(ctx, gap)
	}
}

func (d *streamGroup) waitGap(ctx context.Context, gap time.Duration) {
	if d.clock != nil {
		_ = clock.Wait(ctx, d.clock, gap) // the end of ctx only shortens the gap
	}
}
