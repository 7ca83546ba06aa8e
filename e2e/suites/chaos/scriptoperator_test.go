package chaos_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
)

const (
	watchInterval = 700 * time.Millisecond
	// checkTime is how long the operator looks at web1. A remote command that was sent has begun by then.
	checkTime = 2 * time.Second
	// patience is how long the operator waits for the reports of nodes. It is longer than any fault.
	patience = time.Minute

	causeDataLoss = "history-cut"
)

// block is a scope that the operator has found closed.
type block struct {
	scope  string
	epoch  uint64
	job    string // that has left it closed; empty after a restore
	cause  string // of the scope, with those of its unknown effects
	reason string // as the operator has last read it

	followsDataLoss bool
	firstSeen       time.Time
	neededOperator  bool
}

// teamOperator reopens with the command line what does not reopen by itself, after web1 has ended the work.
type teamOperator struct {
	team    *team
	blocks  []*block
	present map[string]*block // those of the last list, by scope
}

// watchBlocks returns the blocks that it has seen until the end of ctx.
func (tm *team) watchBlocks(ctx context.Context) []*block {
	o := &teamOperator{team: tm}
	for ctx.Err() == nil {
		if err := o.reopenScopes(); err != nil { // the authority may be down
			tm.events.Printf("operator: %v", err)
		}
		sleep(ctx, watchInterval)
	}
	return o.blocks
}

func (o *teamOperator) reopenScopes() error {
	blocked := &pb.ListBlockedResponse{}
	if err := o.team.query("blocked", blocked); err != nil {
		return err
	}
	o.noteBlocks(blocked.GetScopes())
	for _, s := range blocked.GetScopes() {
		o.reopenIfNeeded(s)
	}
	if slices.ContainsFunc(blocked.GetScopes(), followsDataLoss) {
		return o.endRecovery()
	}
	return nil
}

func followsDataLoss(s *pb.ClosedState) bool { return s.GetClosure().GetCause() == causeDataLoss }

func (o *teamOperator) reopenIfNeeded(s *pb.ClosedState) {
	b := o.present[s.GetScope()]
	if time.Since(b.firstSeen) < checkTime || o.mayEndByItself(s, b) || o.team.web.hasRemoteWork(b.scope) {
		return
	}
	if _, err := o.team.run(formatReopen(s)...); err != nil {
		o.team.events.Printf("operator: %v", err)
		return
	}
	b.neededOperator = true
	o.team.events.Printf("operator: reopened %s", b.scope)
}

func (tm *team) isEveryScopeOpen() bool {
	blocked := &pb.ListBlockedResponse{}
	err := tm.query("blocked", blocked)
	return err == nil && len(blocked.GetScopes()) == 0
}

func (tm *team) query(command string, into proto.Message) error {
	out, err := tm.run("forgeyard", command, "-o", "json")
	if err != nil {
		return err
	}
	return protojson.Unmarshal([]byte(out), into)
}

func (o *teamOperator) noteBlocks(scopes []*pb.ClosedState) {
	former := o.present
	o.present = map[string]*block{}
	for _, s := range scopes {
		b := former[s.GetScope()]
		if b == nil || b.epoch != s.GetEpoch() {
			b = &block{scope: s.GetScope(), epoch: s.GetEpoch(), firstSeen: time.Now()}
			o.blocks = append(o.blocks, b)
		}
		o.present[b.scope] = b
		cause := formatCause(s.GetClosure())
		if cause != b.cause {
			o.team.events.Printf("operator: %s is blocked (%s): %s", b.scope, cause, s.GetReason())
		}
		b.cause = cause
		b.reason = s.GetReason()
		b.followsDataLoss = followsDataLoss(s)
		if !b.followsDataLoss {
			b.job = s.GetClosure().GetLast().GetOrigin().GetBy()
		}
	}
}

// mayEndByItself is true for a timed block, for one that the end of a recovery opens, and while the report of a
// node is missing. Without reopen_after the operator waits for no such node, so that the next job also runs beside
// a paused machine.
func (o *teamOperator) mayEndByItself(s *pb.ClosedState, b *block) bool {
	c := s.GetClosure()
	if s.GetReopensIn() != nil {
		return true
	}
	if time.Since(b.firstSeen) > patience {
		return false
	}
	lacksReport := len(c.GetUnreportedNodes()) > 0
	if followsDataLoss(s) {
		return lacksReport || len(c.GetCalls()) == 0
	}
	return lacksReport && o.team.settings.reopenAfter > 0
}

func formatReopen(s *pb.ClosedState) []string {
	line := []string{"forgeyard", "reopen", s.GetScope(), "--epoch", fmt.Sprint(s.GetEpoch()), "--seen", "nothing runs on web1"}
	for _, e := range s.GetClosure().GetCalls() {
		line = append(line, "--effect", e.GetId(), "--outcome", "unknown")
	}
	if silent := s.GetClosure().GetSilentNodes(); len(silent) > 0 {
		line = append(line, "--without", strings.Join(silent, ","))
	}
	return line
}

// formatCause returns the codes of a block, such as "unknown-outcome: connection, killed-command".
func formatCause(c *pb.Closure) string {
	var causes []string
	for _, e := range c.GetCalls() {
		isUnseen := e.GetUnknownCause() == string(effect.CauseEndNotSeen)
		if e.GetProvider() == effect.CommandProvider && !isUnseen {
			causes = append(causes, "killed-command")
		} else {
			causes = append(causes, e.GetUnknownCause())
		}
	}
	if len(causes) == 0 {
		return c.GetCause()
	}
	slices.Sort(causes)
	return c.GetCause() + ": " + strings.Join(slices.Compact(causes), ", ")
}

// endRecovery counts as one block of all scopes.
func (o *teamOperator) endRecovery() error {
	status := &pb.GetStatusResponse{}
	if err := o.team.query("status", status); err != nil {
		return err
	}
	if !status.GetRecoveryNeedsOperator() || o.team.web.hasRemoteWork("acme/") {
		return nil
	}
	if _, err := o.team.run("forgeyard", "reopen", "--end-recovery", "--seen", "nothing runs on web1"); err != nil {
		return err
	}
	o.team.events.Print("operator: ended the recovery")
	o.blocks = append(o.blocks, &block{
		scope:           "acme/*",
		cause:           causeDataLoss,
		reason:          "the recovery needed an operator",
		followsDataLoss: true,
		neededOperator:  true,
	})
	return nil
}
