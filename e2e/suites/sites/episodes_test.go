package sites_test

import (
	"math/rand/v2"
	"slices"
	"time"
)

// episode is something that happens to a site. It returns when both sites run and the link is whole.
// It gets a domain with the site that owns it.
type episode struct {
	kind string
	play func(r *run, dice *rand.Rand, owner *site, pattern string)
}

func allEpisodes() []episode {
	return []episode{
		{"handover", func(_ *run, _ *rand.Rand, owner *site, pattern string) { owner.handsOver(pattern) }},
		{"take-over-of-a-killed-site", (*run).takeOverKilled},
		{"restore", (*run).restoreSite},
		{"take-over-of-a-frozen-site", (*run).takeOverFrozen},
		{"take-over-of-a-site-without-database", (*run).takeOverWithoutDatabase},
		{"restore-on-a-new-machine", (*run).rebuildSite},
		{"broken-handover", (*run).breakHandover},
		{"killed-site", (*run).killSite},
	}
}

// runEpisodes goes through all episodes, again and again, in the order that the seed gives. It begins with a
// handover and a take-over, so that a short run has both. With all, it does not end in the first round.
func (r *run) runEpisodes(end time.Time, all bool) {
	dice := rand.New(rand.NewPCG(r.seed, 0))
	for fixed := 2; ; fixed, all = 0, false {
		round := allEpisodes()
		rest := round[fixed:]
		dice.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
		for _, e := range round {
			if !all && time.Now().After(end) {
				return
			}
			pattern, began := pickRandom(dice, moving), r.now()
			owner := r.siteNamed(r.waitForAgreement(moving...)[pattern].Site)
			r.Logf("%6.1fs %s: %s of %s", began.Seconds(), e.kind, pattern, owner.name)
			e.play(r, dice, owner, pattern)
			r.waitForAgreement(moving...)
			r.countFault(e.kind)
			r.checkHistory()
			sleep(r.Context(), randomDuration(dice, time.Second, 3*time.Second))
		}
	}
}

// startPartitioned starts something with the link cut, and leaves it cut for a while: the jobs of a site that has
// come back ask it before it can hear the other one.
func (r *run) startPartitioned(dice *rand.Rand, comeBack func()) {
	r.cutLink()
	comeBack()
	sleep(r.Context(), randomDuration(dice, 4*time.Second, 8*time.Second))
	r.healLink()
}

func (r *run) killSite(dice *rand.Rand, owner *site, _ string) {
	defer r.startLastingHolders(owner)()
	owner.kill()
	sleep(r.Context(), randomDuration(dice, 0, 4*time.Second))
	r.startPartitioned(dice, owner.start)
}

// breakHandover kills one of the sites, or cuts the link, at some point of a handover.
func (r *run) breakHandover(dice *rand.Rand, owner *site, pattern string) {
	owner.retryCommand(owner.handoverArgs(pattern, "--no-wait")...)
	sleep(r.Context(), randomDuration(dice, 0, 2*time.Second))
	r.startPartitioned(dice, pickRandom(dice, []func(){owner.restart, owner.other.restart, func() {}}))
	owner.handsOver(pattern)
}

func (r *run) takeOverKilled(dice *rand.Rand, owner *site, _ string) {
	r.takeOver(dice, owner, owner.kill, owner.start)
}

func (r *run) takeOverFrozen(dice *rand.Rand, owner *site, _ string) {
	r.takeOver(dice, owner, owner.freeze, owner.thaw)
}

func (r *run) takeOverWithoutDatabase(dice *rand.Rand, owner *site, pattern string) {
	s := r.onPostgres()
	if owner != s {
		owner.handsOver(pattern)
	}
	r.takeOver(dice, s, func() time.Time {
		s.db.Refuse()
		return time.Now()
	}, s.db.Heal)
}

// takeOver has the word of the person true. The old site comes back during the pause, or after it.
func (r *run) takeOver(dice *rand.Rand, old *site, down func() time.Time, up func()) {
	defer r.startLastingHolders(old)()
	func() {
		r.hush.Lock()
		defer r.hush.Unlock()
		old.other.takesOver(acme, down())
	}()
	if dice.IntN(2) == 0 {
		r.allAreGranted()
	}
	r.startPartitioned(dice, up)
	r.retryUntilSuccess(func() error { // each domain of the pattern has to be served before it can be opened
		_, err := old.other.tryCommand("domains", "open", acme, "--seen", "the jobs can be repeated", "--keys")
		if err == nil {
			_, err = r.checkAgreement(moving...)
		}
		return err
	})
}

func (r *run) restoreSite(dice *rand.Rand, owner *site, pattern string) {
	r.fromBackup(dice, owner, pattern, (*site).restore)
}

func (r *run) rebuildSite(dice *rand.Rand, owner *site, pattern string) {
	r.fromBackup(dice, owner, pattern, (*site).rebuild)
}

// fromBackup moves a domain, and puts one of the sites back to before that, or to the start of the run.
func (r *run) fromBackup(dice *rand.Rand, owner *site, pattern string, putBack func(*site, backup)) {
	s := pickRandom(dice, r.sites())
	r.backups[s] = append(r.backups[s], s.backUp())
	owner.handsOver(pattern)
	defer r.startLastingHolders(s)()
	r.startPartitioned(dice, func() { putBack(s, pickRandom(dice, r.backups[s])) })
	s.endRecovery()
}

func (r *run) onPostgres() *site {
	return r.sites()[slices.IndexFunc(r.sites(), func(s *site) bool { return s.db != nil })]
}
