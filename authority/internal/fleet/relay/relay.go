package relay

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
)

const (
	// minTransitTime is the least time that a question and its response get for their way through the store.
	minTransitTime = 500 * time.Millisecond
	// maxOpenQuestions bounds the questions of other replicas that this one works on. It drops further ones.
	maxOpenQuestions = 64
	// maxEffects bounds one response, so that it delays the hints about grants only for a moment.
	maxEffects  = 20_000
	sendTimeout = 2 * time.Second
)

// Channel carries short texts to all replicas of one store, the sender included.
type Channel interface {
	// SendMessages sends the texts so that they arrive in order, with no other text between them.
	SendMessages(ctx context.Context, texts []string) error
	// OnMessage sets the function that gets each text. Calls of it do not overlap.
	OnMessage(heard func(text string))
}

// Roster lists the replicas that have renewed their rows recently.
type Roster interface {
	Replicas(ctx context.Context, live time.Duration) (store.Replicas, error)
}

// Config of a Relay.
type Config struct {
	Connections *connections.Registry
	Channel     Channel // nil: there is one replica only, and the fields below are not used
	Roster      Roster
	Live        time.Duration      // how long a replica counts as live after its last commit
	Keys        []epoch.ReceiptKey // the first one seals, and each of them opens
	Incarnation string
	Replica     string // the name of this replica, as the records of its nodes have it
	Log         *zap.Logger
}

// Relay asks nodes for one replica, and for the others. It is safe for concurrent use.
type Relay struct {
	cfg       Config
	codec     codec
	assembler assembler     // only receiveText uses it
	slots     chan struct{} // one for each question of another replica that is in progress

	mu      sync.Mutex
	waiting map[string]chan response // by the id of an own question
}

// New returns a Relay, and subscribes it to the channel.
func New(cfg Config) *Relay {
	r := &Relay{cfg: cfg, codec: newCodec(cfg.Keys), slots: make(chan struct{}, maxOpenQuestions), waiting: map[string]chan response{}}
	if cfg.Channel != nil {
		cfg.Channel.OnMessage(r.receiveText)
	}
	return r
}

// Result is what Inspect has learned.
type Result struct {
	Reports   []connections.Report
	Missing   []connections.Node // have not reported
	Responded []string           // the names of the other replicas that have responded
}

// Inspect asks each node through the replica that has it. A node has timeout for its report, or the usual
// time if that is 0. The way through another replica can take longer by half of that, or by minTransitTime.
func (r *Relay) Inspect(ctx context.Context, nodes []connections.Node, q connections.Question, timeout time.Duration) Result {
	if timeout == 0 {
		timeout = r.cfg.Connections.Timeout()
	}
	elsewhere := slices.DeleteFunc(slices.Clone(nodes), r.cfg.Connections.Connected)
	var result Result
	var others sync.WaitGroup
	if r.cfg.Channel != nil && len(elsewhere) > 0 {
		others.Go(func() {
			result = r.askOtherReplicas(ctx, question{ID: rand.Text(), Nodes: elsewhere, Question: q, Timeout: timeout})
		})
	}
	own := r.inspectOwnNodes(ctx, nodes, q, timeout)
	others.Wait()

	byNode := map[string]connections.Report{} // a node that is moving can report through two replicas
	for _, report := range slices.Concat(result.Reports, own) {
		byNode[store.NodeKey(report.Node, report.Tenants)] = report
	}
	result.Reports = nil
	for _, n := range nodes {
		if report, hasReported := byNode[store.NodeKey(n.Name, n.Tenants)]; hasReported {
			result.Reports = append(result.Reports, report)
		} else {
			result.Missing = append(result.Missing, n)
		}
	}
	return result
}

func (r *Relay) inspectOwnNodes(ctx context.Context, nodes []connections.Node, q connections.Question, timeout time.Duration) []connections.Report {
	if timeout < r.cfg.Connections.Timeout() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	reports, _ := r.cfg.Connections.Inspect(ctx, nodes, q)
	return reports
}

// askOtherReplicas leaves Result.Missing empty.
func (r *Relay) askOtherReplicas(ctx context.Context, q question) (result Result) {
	bounded, cancel := context.WithTimeout(ctx, q.Timeout+max(q.Timeout/2, minTransitTime))
	defer cancel()
	awaited, err := r.listOtherReplicas(bounded)
	if err != nil || len(awaited) == 0 {
		r.logFailure(ctx, err)
		return result
	}
	responses := make(chan response, len(awaited))
	stopWaiting := r.beginWaiting(q.ID, responses)
	defer stopWaiting()
	if err := r.sendMessage(bounded, "", q); err != nil {
		r.logFailure(ctx, err)
		return result
	}
	reported := map[string]bool{}
	for len(awaited) > 0 && len(reported) < len(q.Nodes) {
		select {
		case <-bounded.Done():
			return result
		case got := <-responses:
			delete(awaited, got.Incarnation)
			result.Responded = append(result.Responded, got.Replica)
			result.Reports = append(result.Reports, got.Reports...)
			for _, report := range got.Reports {
				reported[store.NodeKey(report.Node, report.Tenants)] = true
			}
		}
	}
	return result
}

// listOtherReplicas returns their incarnations.
func (r *Relay) listOtherReplicas(ctx context.Context) (map[string]bool, error) {
	all, err := r.cfg.Roster.Replicas(ctx, r.cfg.Live)
	if err != nil {
		return nil, fmt.Errorf("list the replicas: %w", err)
	}
	others := map[string]bool{}
	for _, replica := range all.Live {
		others[replica.ID] = true
	}
	delete(others, r.cfg.Incarnation)
	return others, nil
}

func (r *Relay) beginWaiting(id string, responses chan response) (stop func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting[id] = responses
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.waiting, id)
	}
}

// findWaiter returns nil unless this replica waits for responses to that question.
func (r *Relay) findWaiter(id string) chan<- response {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waiting[id]
}

// sendMessage sends a question, or the response to the question replyTo.
func (r *Relay) sendMessage(ctx context.Context, replyTo string, body any) error {
	texts, err := r.codec.encode(header{From: r.cfg.Incarnation, ReplyTo: replyTo}, body)
	if err != nil {
		return err
	}
	return r.cfg.Channel.SendMessages(ctx, texts)
}

// receiveText must not block, because the hints about grants arrive on the same connection.
func (r *Relay) receiveText(text string) {
	m, isComplete := r.assembler.addPart(text)
	if !isComplete || m.From == r.cfg.Incarnation {
		return
	}
	if m.ReplyTo != "" {
		if waiter := r.findWaiter(m.ReplyTo); waiter != nil {
			go r.deliverResponse(m, waiter)
		}
		return
	}
	select {
	case r.slots <- struct{}{}:
		go func() {
			defer func() { <-r.slots }()
			r.logFailure(context.Background(), r.respondToQuestion(m))
		}()
	default: // the other replica tells its operator
	}
}

func (r *Relay) deliverResponse(m message, waiter chan<- response) {
	var got response
	if err := r.codec.decode(m, &got); err != nil {
		r.logFailure(context.Background(), err)
		return
	}
	select {
	case waiter <- got:
	default: // it has room for each replica that was live when it asked
	}
}

// respondToQuestion also responds if it has none of the nodes, so that the other replica need not wait.
func (r *Relay) respondToQuestion(m message) error {
	var q question
	if err := r.codec.decode(m, &q); err != nil {
		return err
	}
	reports := r.inspectOwnNodes(context.Background(), q.Nodes, q.Question, q.Timeout)
	truncateEffects(reports)
	ctx, cancel := context.WithTimeout(context.Background(), sendTimeout)
	defer cancel()
	return r.sendMessage(ctx, q.ID, response{Incarnation: r.cfg.Incarnation, Replica: r.cfg.Replica, Reports: reports})
}

// truncateEffects keeps an equal share of the newest effects of each node, if all of them together are too many.
func truncateEffects(reports []connections.Report) {
	total, nodes := 0, 0
	for _, report := range reports {
		total += len(report.Effects)
		nodes += min(len(report.Effects), 1)
	}
	if total <= maxEffects {
		return
	}
	share := maxEffects / nodes
	for i := range reports {
		if report := &reports[i]; len(report.Effects) > share {
			report.Effects = report.Effects[:share]
			report.IsTruncated = true
			report.Complete = false
		}
	}
}

// logFailure logs nothing if the caller has gone.
func (r *Relay) logFailure(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		r.cfg.Log.Warn("a question to the nodes of another replica has failed, so an operator's view lacks them", zap.Error(err))
	}
}
