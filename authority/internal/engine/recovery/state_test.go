package recovery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/recovery"
	"github.com/forgeyard/concurrency/authority/store"
)

func TestState_FollowsItsTable(t *testing.T) {
	t.Parallel()
	const (
		starting              = recovery.Starting
		applying              = recovery.Applying
		serving               = recovery.Serving
		recovering, declaring = recovery.Recovering, recovery.DeclaringLoss
	)
	events := []recovery.Event{recovery.NewGeneration, recovery.Applied, recovery.Admitted, recovery.FailedOver, recovery.GaveUp, recovery.DeclarationFailed}
	for from, want := range map[recovery.State][]recovery.State{
		starting:   {applying, starting, starting, starting, starting, starting},
		applying:   {applying, applying, serving, recovering, applying, applying},
		serving:    {applying, applying, serving, recovering, serving, serving},
		recovering: {applying, recovering, recovering, recovering, declaring, recovering},
		declaring:  {applying, declaring, declaring, declaring, declaring, recovering},
	} {
		require.Equal(t, from == recovering || from == declaring, from.IsSealed(), "%s", from)
		for i, event := range events {
			require.Equal(t, want[i], from.After(event), "%s after event %d", from, event)
		}
	}
}

const (
	ownID           = "own"
	otherID         = "other"
	knownGeneration = 7
)

func ownConfig() recovery.Config {
	return recovery.Config{Replica: ownID, Live: 10 * time.Second, Pause: time.Minute}
}

func knownIdentity() store.Identity { return store.Identity{System: "1", Timeline: "1"} }

// newRoster returns two members with the given changes.
func newRoster(changes ...func(*store.Roster)) store.Roster {
	r := store.Roster{
		Registered:   knownIdentity(),
		Acknowledged: 5,
		Replicas: []store.ReplicaRow{
			{ID: ownID, Membership: store.Member, Commits: 5}, {ID: otherID, Membership: store.Member, Commits: 5},
		},
	}
	r.Identity, r.Generation = knownIdentity(), knownGeneration
	for _, change := range changes {
		change(&r)
	}
	return r
}

func failOver(r *store.Roster)         { r.Identity.Timeline += "+" }
func replaceSystem(r *store.Roster)    { r.Identity.System = "2" }
func registerIdentity(r *store.Roster) { r.Registered = r.Identity }
func raiseGeneration(r *store.Roster)  { r.Generation++ }
func lowerGeneration(r *store.Roster)  { r.Generation-- }
func loseOwnCommit(r *store.Roster)    { r.Replicas[0].Commits-- }
func loseOwnRow(r *store.Roster)       { r.Replicas = r.Replicas[1:] }
func retireOwnRow(r *store.Roster)     { r.Replicas[0].Membership = store.Retired }
func retireOtherRow(r *store.Roster)   { r.Replicas[1].Membership = store.Retired }
func makeOwnRowJoin(r *store.Roster)   { r.Replicas[0].Membership = store.Joining }

func TestChooseStep_ComparesTheRosterWithWhatTheReplicaKnows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		roster store.Roster
		want   recovery.Step
	}{
		"failover":                         {newRoster(failOver), recovery.Recover},
		"failover that lost commits":       {newRoster(failOver, loseOwnCommit), recovery.Recover},
		"failover after a raise":           {newRoster(failOver, raiseGeneration), recovery.Recover},
		"failover of another branch":       {newRoster(failOver, raiseGeneration, loseOwnCommit), recovery.DeclareLoss},
		"failover that lost the row":       {newRoster(failOver, loseOwnRow), recovery.DeclareLoss},
		"failover that lost a generation":  {newRoster(failOver, lowerGeneration), recovery.DeclareLoss},
		"another system":                   {newRoster(replaceSystem), recovery.DeclareLoss},
		"missing row":                      {newRoster(loseOwnRow), recovery.DeclareLoss},
		"older generation":                 {newRoster(lowerGeneration), recovery.DeclareLoss},
		"older copy":                       {newRoster(loseOwnCommit), recovery.DeclareOwnLoss},
		"recovery that another has ended":  {newRoster(failOver, registerIdentity, raiseGeneration), recovery.Register},
		"generation that another raised":   {newRoster(raiseGeneration), recovery.Register},
		"retired":                          {newRoster(retireOwnRow), recovery.ApplyAgain},
		"retired, and the generation rose": {newRoster(retireOwnRow, raiseGeneration), recovery.Register},
		"joining":                          {newRoster(makeOwnRowJoin), recovery.AwaitAdmission},
	} {
		require.Equal(t, c.want, recovery.ChooseStep(ownConfig(), c.roster, knownIdentity(), knownGeneration), name)
	}
}

// checkIn returns a change by which a replica checks in, after it has watched the roster until the failover.
func checkIn(t *testing.T, id string, log *recovery.Log, lostDomains bool) func(*store.Roster) {
	return func(r *store.Roster) {
		cfg := ownConfig()
		cfg.Replica = id
		var peers recovery.Peers
		peers.Observe(cfg, newRoster(), 1)
		after, _, err := recovery.Witness{Peers: &peers, Log: log, LostDomains: lostDomains, Now: 2}.CheckIn(cfg, *r)
		require.NoError(t, err)
		*r = after
	}
}

func TestJudge_DecidesByTheCheckIns(t *testing.T) {
	t.Parallel()
	own, other := checkIn(t, ownID, &recovery.Log{}, false), checkIn(t, otherID, &recovery.Log{}, false)
	otherWithProblem := checkIn(t, otherID, &recovery.Log{}, true)
	short, long := ownConfig().ShortWait(), ownConfig().Live
	for name, c := range map[string]struct {
		roster     store.Roster
		waited     time.Duration
		lossless   bool
		complete   bool
		failure    string
		mayReclaim bool
	}{
		"all have checked in":        {roster: newRoster(failOver, own, other), complete: true},
		"the other one has retired":  {roster: newRoster(failOver, retireOtherRow, own), complete: true},
		"one is awaited":             {roster: newRoster(failOver, own), waited: long - 1},
		"one is missing":             {roster: newRoster(failOver, own), waited: long, failure: "other has not checked in", mayReclaim: true},
		"one has a problem":          {roster: newRoster(failOver, own, otherWithProblem), failure: "a site has lost commits"},
		"second failover":            {roster: newRoster(failOver, own, other, failOver), failure: "failed over again"},
		"no member":                  {roster: newRoster(failOver, makeOwnRowJoin, retireOtherRow, own), failure: "no replica was serving"},
		"a newcomer completes none":  {roster: newRoster(failOver, makeOwnRowJoin, own, other)},
		"a newcomer gives up":        {roster: newRoster(failOver, makeOwnRowJoin, own, other), waited: long, failure: "no member has completed"},
		"lossless waits briefly":     {roster: newRoster(failOver, own), lossless: true, waited: short - 1},
		"lossless without the other": {roster: newRoster(failOver, own), lossless: true, waited: short, complete: true},
		"lossless, but it is not":    {roster: newRoster(failOver, loseOwnCommit, own), lossless: true, waited: short},
	} {
		cfg := ownConfig()
		cfg.Lossless = c.lossless
		p := recovery.Judge(cfg, c.roster, recovery.Wait{Watched: c.waited, Absent: cfg.Pause})
		require.Equal(t, c.complete, p.Complete, name)
		require.Equal(t, c.failure == "", p.Failure == "", name)
		require.Contains(t, p.Failure, c.failure, name)
		require.Equal(t, c.mayReclaim, p.Partial.MayReclaim, name)
	}
}

func TestJudge_CompletesNoRecoveryDuringThePauseOfADataLoss(t *testing.T) {
	t.Parallel()
	var peers recovery.Peers
	peers.Observe(ownConfig(), newRoster(retireOtherRow), 1)
	peers.RecordDataLoss(1)
	r, _, err := recovery.Witness{Peers: &peers, Log: &recovery.Log{}, Now: 2}.CheckIn(ownConfig(), newRoster(retireOtherRow, failOver))
	require.NoError(t, err)
	require.Contains(t, recovery.Judge(ownConfig(), r, recovery.Wait{}).Failure, "the pause after the last data loss")
}
