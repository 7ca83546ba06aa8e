package doctor

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/nodehealth"
)

// A clock that is off by wrongClock confuses people who read logs. At refusedClock it is half way
// to the ten minutes at which the authority refuses the ids of commands.
const (
	wrongClock   = 5 * time.Second
	refusedClock = 5 * time.Minute
)

const sidecarStatus = "forgeyard sidecar status"

// checkRenewals passes over one slow renewal or one uncertain period, which a restart can cause, and
// over a silent node that holds nothing.
func checkRenewals(f *facts) verdict {
	var v verdict
	holds := map[string]int{}
	for _, l := range f.Leases {
		holds[l.Session]++
	}
	alive := 0
	for _, s := range f.Sessions {
		if f.rules.Alive(s) {
			alive++
		}
		st := f.nodeOf(s).Health.Assess(s, f.Now)
		switch silent := st.Condition == nodehealth.Silent || st.Condition == nodehealth.Uncertain; {
		case st.Condition == nodehealth.Stopped:
		case silent:
			// Before the last pause began, the node may have had nobody to renew with.
			if holds[s.ID] > 0 && f.Now.Sub(f.pause.from) >= st.UncertainAfter {
				v.add(Warning, "Node %s has leases, and has not renewed them for %s. Its ttl is %s.", s.Node, lasting(st.RenewedAgo), lasting(s.TTL)).
					ofNode(s).next("Check the machine and its sidecar. These leases are at risk:", cli+"leases --node "+s.Node)
			}
		case st.Condition == nodehealth.Flapping:
			last := st.Uncertain[len(st.Uncertain)-1]
			v.add(Warning, "Node %s was uncertain %s within %s. The last time it lasted %s, with the cause %s.",
				s.Node, count(len(st.Uncertain), "time"), lasting(nodehealth.Window), lasting(last.Lasted), last.Cause).
				ofNode(s).next("Show each period, then check the load, the disk or the network of the node.", cli+"nodes --health --search "+s.Node)
		case nodehealth.Renewal{Usual: st.Renewal.Usual}.Slow(st.UncertainAfter):
			v.add(Warning, "A renewal of node %s usually takes %s. The node stops new calls after %s without one.", s.Node, lasting(st.Renewal.Usual), lasting(st.UncertainAfter)).
				ofNode(s).next("Run this on the node, and check its disk and network.", sidecarStatus)
		}
	}
	v.summary = fmt.Sprintf("Looked at %s.", count(alive, "live node"))
	return v
}

func checkClocks(f *facts) verdict {
	const ntp = "timedatectl timesync-status"
	v := verdict{err: f.recordsErr}
	switch h := f.history; h.PauseCause {
	case storeclock.Stepped:
		v.add(Warning, "The clock of the store jumped. No lease expires for up to %s more.", lasting(h.Pause)).
			next("Check the time service on the machine of the database. It must slew the clock, not step it.", ntp)
	case storeclock.DataLoss:
		v.add(Warning, "The store may have lost a part of its history. Nothing is granted for up to %s more.", lasting(h.Pause)).
			next("Wait for the end of the time pause, then list the scopes that need a person.", cli+"blocked")
	case storeclock.NoCause, storeclock.Start, storeclock.Stalled: // routine, or a finding of the store
	}
	for _, p := range f.peers {
		if s, text := offBy(p.ClockAhead); s != OK {
			v.add(s, "The clock of replica %s is %s the clock of the store.", p.Name, text).next("Check the time service on both machines.", ntp)
		}
	}
	measured := 0
	for _, s := range f.Sessions {
		ahead := f.nodeOf(s).Health.ClockAhead
		if ahead == nil || !f.rules.Alive(s) {
			continue
		}
		measured++
		if severity, text := offBy(*ahead); severity != OK {
			// A node with a wrong clock harms only its own requests.
			v.add(Warning, "The clock of node %s is %s the clock of the store.", s.Node, text).ofNode(s).next("Check the time service on the node.", ntp)
		}
	}
	v.summary = fmt.Sprintf("Compared the clock of the store with %s and %s.", count(len(f.peers), "replica"), count(measured, "node"))
	return v
}

// offBy judges a clock that is ahead of another one, or behind it if the duration is negative.
func offBy(ahead time.Duration) (Severity, string) {
	text := lasting(ahead) + " ahead of"
	if ahead < 0 {
		text = lasting(ahead) + " behind"
	}
	switch {
	case ahead.Abs() >= refusedClock:
		return Critical, text
	case ahead.Abs() >= wrongClock:
		return Warning, text
	}
	return OK, text
}

func checkCertificates(f *facts) verdict {
	v := verdict{err: f.recordsErr}
	looked := 0
	for _, p := range f.peers {
		for _, c := range p.Certificates {
			looked++
			if left := c.ExpiresAt.Sub(f.Now); left < f.limits.Certificate {
				severity := Warning
				if left < f.limits.Certificate/4 {
					severity = Critical
				}
				v.add(severity, "The certificate in %s of replica %s %s.", c.Field, p.Name, expires(left)).
					next("Replace it, then restart the replica.", c.Command)
			}
		}
	}
	for _, s := range f.Sessions {
		c := f.nodeOf(s).Certificate
		if s.End != lease.SessionOpen || c.ExpiresAt.IsZero() {
			continue
		}
		looked++
		if renewalMissed(f, s, c) {
			v.add(Warning, "The certificate of node %s %s, and the node has not renewed it.", s.Node, expires(c.ExpiresAt.Sub(f.Now))).
				ofNode(s).next("Run this on the node. With an expired certificate it needs a new join token.", sidecarStatus)
		}
	}
	v.summary = fmt.Sprintf("Looked at %s.", count(looked, "certificate"))
	return v
}

// renewalMissed reports whether a node was running when it should have renewed its certificate. A
// sidecar renews with a third of the life left. A node that has been gone for a day does not count.
func renewalMissed(f *facts, s lease.Session, c store.Certificate) bool {
	late := c.ExpiresAt.Add(-min(c.ExpiresAt.Sub(c.IssuedAt)/5, f.limits.Certificate))
	return s.ExpiresAt.After(late) && f.Now.After(late) && f.Now.Sub(s.ExpiresAt) < 24*time.Hour
}

func expires(left time.Duration) string {
	if left < 0 {
		return "expired " + lasting(left) + " ago"
	}
	return "expires in " + lasting(left)
}
