package inmemory_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// phone returns an entry of the inventory.
func phone(name string, labels device.Labels) inmemory.Device {
	d := inmemory.Device{Scope: "acme/device:" + name, Labels: map[string]string{}}
	maps.Insert(d.Labels, labels.All())
	return d
}

// lab is one replica with an inventory, and a node.
type lab struct {
	*world
	session
	t testing.TB
}

func newLab(t testing.TB, devices ...inmemory.Device) lab {
	w := newWorld(t)
	return lab{world: w, session: w.register(w.start(inmemory.Config{Devices: devices}), "lab"), t: t}
}

func (l lab) reload(devices ...inmemory.Device) {
	require.NoError(l.t, l.at.ReloadDevices(l.t.Context(), devices))
}

// askFor requests a device by name, or any device if r has labels. It claims a grant.
func (s session) askFor(name string, r inmemory.Acquisition) lease.Answer {
	if r.ID == "" {
		r.ID = s.at.NewID()
	}
	r.Request, r.Holder = s.request(), lease.Holder{Kind: lease.HolderRun, ID: r.ID}
	r.ScopeRequests = []inmemory.ScopeRequest{{Scope: "acme/device:" + name, Lease: s.at.NewID()}}
	a, _, err := s.at.Nodes.Acquire(s.t.Context(), s.caller, r)
	require.NoError(s.t, err)
	if a.Code == lease.Acquired {
		_, _, err = s.at.Nodes.Claim(s.t.Context(), s.caller, s.refTo(a.Lease))
		require.NoError(s.t, err)
	}
	return a
}

func (s session) askForAny(labels string) lease.Answer {
	return s.askFor("@any", inmemory.Acquisition{Any: []string{labels}})
}

func (s session) holdDevice(name string, r inmemory.Acquisition) *lease.Lease {
	a := s.askFor(name, r)
	require.Equal(s.t, lease.Acquired, a.Code, a.Detail)
	return a.Lease
}

func (s session) refTo(l *lease.Lease) inmemory.Ref {
	return inmemory.Ref{Request: s.request(), Scope: l.Scope.String(), Lease: l.ID, Epoch: l.Epoch}
}

func (s session) endLease(l *lease.Lease, e inmemory.Ending) {
	a, _, err := s.at.Nodes.Release(s.t.Context(), s.caller, s.refTo(l), e)
	require.NoError(s.t, err)
	require.Equal(s.t, lease.Done, a.Code, a.Detail)
}

// reportReset ends a lease under which the hook has run.
func (s session) reportReset(l *lease.Lease, failure string) {
	a, _, err := s.at.Nodes.Cleaned(s.t.Context(), s.caller, s.refTo(l), inmemory.Ending{Why: lease.Released}, failure)
	require.NoError(s.t, err)
	require.Equal(s.t, lease.Done, a.Code, a.Detail)
}

// labelsInSet returns the labels of each lease of the session, by the name of its scope.
func (s session) labelsInSet() map[string]device.Labels {
	set, err := s.at.Nodes.FetchSet(s.t.Context(), s.caller, s.id, "nonce", nil)
	require.NoError(s.t, err)
	out := map[string]device.Labels{}
	for _, l := range set.Leases {
		out[l.Scope.Name()] = l.Labels
	}
	return out
}

var (
	toWork  = inmemory.Acquisition{}
	toClean = inmemory.Acquisition{Purpose: lease.Clean}
	vanish  = inmemory.Ending{Why: lease.CallerGone}
)

func TestARenamedDeviceIsNotGrantedUntilItIsReset(t *testing.T) {
	t.Parallel()
	before := []inmemory.Device{phone("rack-1", "host=a,serial=1"), phone("rack-2", "host=b,serial=2")}
	after := []inmemory.Device{phone("rack-7", "host=g,serial=1"), phone("rack-2", "host=b,serial=2"), phone("rack-8", "host=h,serial=8")}
	for name, change := range map[string]func(*world, *inmemory.Replica, *memory.Outside) *inmemory.Replica{
		"reload": func(w *world, r *inmemory.Replica, _ *memory.Outside) *inmemory.Replica {
			require.NoError(w.t, r.ReloadDevices(w.t.Context(), after))
			return r
		},
		"restart": func(w *world, r *inmemory.Replica, marker *memory.Outside) *inmemory.Replica {
			r.Close()
			return w.start(inmemory.Config{Devices: after, Outside: marker})
		},
		"another replica": func(w *world, _ *inmemory.Replica, _ *memory.Outside) *inmemory.Replica {
			return w.start(inmemory.Config{Devices: after})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, marker := newWorld(t), &memory.Outside{}
			s := w.register(w.start(inmemory.Config{Devices: before, Outside: marker}), "lab")
			first := s.holdDevice("rack-1", toWork)
			s.at = change(w, s.at, marker)

			require.Equal(t, lease.Busy, s.askForAny("serial=1").Code)
			require.Contains(t, s.askFor("rack-7", toWork).Detail, "in use as acme/device:rack-1")
			s.holdDevice("rack-2", toWork)
			s.holdDevice("rack-8", toWork)
			require.Equal(t, first.Labels, s.labelsInSet()["rack-1"])

			s.endLease(first, vanish)
			require.Equal(t, lease.Busy, s.askForAny("serial=1").Code, "it is not reset yet")
			reset := s.holdDevice("rack-1", toClean)
			require.EqualValues(t, "host=a,serial=1", reset.Labels)
			require.Equal(t, lease.Busy, s.askFor("rack-7", toWork).Code)
			s.reportReset(reset, "")
			require.EqualValues(t, "host=g,serial=1", s.askForAny("serial=1").Lease.Labels)
		})
	}
}

func TestARequestThatWaitsForARenamedDeviceGetsItAfterTheReset(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]inmemory.Acquisition{"rack-7": {Wait: time.Minute}, "@any": {Wait: time.Minute, Any: []string{"serial=1"}}} {
		l := newLab(t, phone("rack-1", "serial=1"))
		first := l.holdDevice("rack-1", toWork)
		require.Equal(t, lease.Queued, l.askFor("rack-1", inmemory.Acquisition{Wait: time.Minute}).Code)
		l.reload(phone("rack-7", "serial=1"))
		require.Equal(t, lease.Queued, l.askFor(name, r).Code)
		l.reportReset(first, "")
		for range 3 {
			l.second(l.session)
		}
		require.Equal(t, map[string]device.Labels{"rack-7": "serial=1"}, l.labelsInSet(), "and nobody gets the former name")
	}
}

func TestADeviceKeepsItsLabelsUntilItIsFree(t *testing.T) {
	t.Parallel()
	l := newLab(t, phone("rack-1", "os=14,serial=1"))
	first := l.holdDevice("rack-1", inmemory.Acquisition{Lineage: "tests"})
	l.reload(phone("rack-1", "os=15,serial=1"))

	l.endLease(first, inmemory.Ending{Why: lease.Released, KeepFor: time.Hour})
	second := l.holdDevice("rack-1", inmemory.Acquisition{Lineage: "tests"})
	require.EqualValues(t, "os=14,serial=1", second.Labels, "after a keep")

	heir := inmemory.Acquisition{ID: l.at.NewID(), Wait: time.Minute}
	require.Equal(t, lease.Queued, l.askFor("rack-1", heir).Code)
	require.Equal(t, lease.Queued, l.askFor("rack-1", inmemory.Acquisition{Wait: time.Minute}).Code)
	l.endLease(second, inmemory.Ending{Why: lease.Released, HandOnTo: heir.ID})
	require.EqualValues(t, "os=14,serial=1", l.labelsInSet()["rack-1"], "after a handoff")

	set, err := l.at.Nodes.FetchSet(t.Context(), l.caller, l.id, "nonce", nil)
	require.NoError(t, err)
	l.reportReset(&set.Leases[0], "")
	require.EqualValues(t, "os=15,serial=1", l.labelsInSet()["rack-1"], "the next in the queue")
}

func TestWhichDevicesWaitForAFormerUse(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, after []inmemory.Device // a is held, and b was used before
		failure       string            // of the reset of a
		withheld      []string
	}{
		"two devices swap their names": {
			before: []inmemory.Device{phone("a", "serial=1"), phone("b", "serial=2")},
			after:  []inmemory.Device{phone("a", "serial=2"), phone("b", "serial=1")}, withheld: []string{"b"},
		},
		"only two labels together tell a device": {
			before: []inmemory.Device{phone("a", "hub=1,port=1"), phone("b", "hub=1,port=2"), phone("c", "hub=2,port=1")},
			after:  []inmemory.Device{phone("b", "hub=1,port=1"), phone("c", "hub=2,port=1")}, withheld: []string{"b"},
		},
		"no label tells a device": {
			before: []inmemory.Device{phone("a", "model=x"), phone("b", "model=x")},
			after:  []inmemory.Device{phone("z", "model=x"), phone("b", "model=x")}, withheld: []string{"z"},
		},
		"all devices get another label": {
			before: []inmemory.Device{phone("a", "os=1,serial=1"), phone("b", "os=1,serial=2")},
			after:  []inmemory.Device{phone("a", "os=2,serial=1"), phone("b", "os=2,serial=2"), phone("c", "os=2,serial=3")},
		},
		"a quarantined device is renamed": {
			before: []inmemory.Device{phone("a", "serial=1"), phone("b", "serial=2")}, failure: "no response",
			after: []inmemory.Device{phone("z", "serial=1"), phone("b", "serial=2")}, withheld: []string{"z"},
		},
		"a quarantined device is replaced": {
			before: []inmemory.Device{phone("a", "model=x,serial=1"), phone("b", "model=x,serial=2")}, failure: "no response",
			after: []inmemory.Device{phone("z", "model=x,serial=3"), phone("b", "model=x,serial=2")},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, c.before...)
			l.reportReset(l.holdDevice("b", toWork), "")
			held := l.holdDevice("a", toWork)
			if c.failure != "" {
				l.reportReset(held, c.failure)
			}
			l.reload(c.after...)
			list, err := l.at.Operators.Devices(t.Context(), inmemory.Admin("ada"), operator.DeviceQuery{})
			require.NoError(t, err)
			var withheld []string
			for _, d := range list.Rows {
				if d.Scope.Name() == "a" {
					require.Contains(t, d.Reason, "keeps its former labels")
					continue
				}
				isGranted := l.askFor(d.Scope.Name(), toWork).Code == lease.Acquired
				require.Equal(t, isGranted, d.State == operator.StatusFree, "operators see it")
				if !isGranted {
					withheld = append(withheld, d.Scope.Name())
				}
			}
			require.Equal(t, c.withheld, withheld)
		})
	}
}

func TestOnlyItsFormerNodesResetADeviceThatHasLeftTheInventory(t *testing.T) {
	t.Parallel()
	attached := phone("rack-1", "serial=1")
	attached.Nodes = []string{"lab"}
	l := newLab(t, attached)
	l.endLease(l.holdDevice("rack-1", toWork), vanish)
	l.reload()
	for node, want := range map[string]int{"lab": 1, "laptop": 0} {
		dirty, err := l.at.Nodes.ToClean(t.Context(), inmemory.Caller{Node: node, Tenants: []string{"acme"}}, []string{"acme/device:*"})
		require.NoError(t, err)
		require.Len(t, dirty, want, node)
	}
}

// Two replicas are reloaded at random, with the same three phones under changing names.
func TestReplicasWithDifferentInventoriesGiveNoDeviceTwoHolders(t *testing.T) {
	t.Parallel()
	for seed := range uint64(30) {
		random, w := rand.New(rand.NewPCG(seed, 0)), newWorld(t)
		drawInventory := func() (devices []inmemory.Device) {
			for serial, rack := range random.Perm(4)[:3] {
				devices = append(devices, phone(fmt.Sprint("rack-", rack), device.Labels(fmt.Sprint("model=x,serial=", serial))))
			}
			return devices
		}
		replicas := []*inmemory.Replica{w.start(inmemory.Config{Devices: drawInventory()}), w.start(inmemory.Config{Devices: drawInventory()})}
		s := w.register(replicas[0], "lab")
		var holders [3]*lease.Lease // by serial
		for range 60 {
			s.at = replicas[random.IntN(2)]
			serial := random.IntN(3)
			switch held, step := holders[serial], random.IntN(6); {
			case step == 0:
				require.NoError(t, s.at.ReloadDevices(t.Context(), drawInventory()))
			case step == 1 && held != nil:
				s.reportReset(held, "")
				holders[serial] = nil
			case step == 2 && held != nil:
				s.endLease(held, vanish)
				holders[serial] = s.holdDevice(held.Scope.Name(), toClean)
				require.Equal(t, held.Labels, holders[serial].Labels, "seed %d", seed)
			default:
				if a := s.askForAny(fmt.Sprint("serial=", serial)); a.Code == lease.Acquired {
					require.Nil(t, held, "seed %d: phone %d has two holders", seed, serial)
					require.Equal(t, fmt.Sprint(serial), a.Lease.Labels.Value("serial"), "seed %d", seed)
					holders[serial] = a.Lease
				}
			}
		}
		require.Greater(t, w.grants, 3, "seed %d", seed)
	}
}

func TestAnExclusiveLeaseStaysAloneWhenItsPolicyDropsTheLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(inmemory.Config{}), "runner")
	first := s.acquire(0, "cache")
	var unlimited inmemory.Config
	require.NoError(t, conffile.Parse(&unlimited.Policy, []byte(`rules: [{match: "acme/custom:*", requirement: none}]`)))
	s.at = w.start(unlimited)
	require.Equal(t, lease.Busy, s.acquire(0, "cache").Code)
	require.Equal(t, lease.Queued, s.acquire(time.Minute, "cache").Code)
	s.release(first.Lease)
	require.Contains(t, s.labelsInSet(), "cache", "the waiter has it")
	require.Equal(t, lease.Acquired, s.acquire(0, "cache").Code)
}

func TestReloadDevices_KeepsTheInventoryIfAnEntryIsInvalid(t *testing.T) {
	t.Parallel()
	l := newLabWithRack1(t)
	require.ErrorContains(t, l.at.ReloadDevices(t.Context(), []inmemory.Device{rack2, {Scope: "no scope"}}), "devices[1]")
	require.Equal(t, lease.Acquired, l.askForAny("serial=1").Code)
}
