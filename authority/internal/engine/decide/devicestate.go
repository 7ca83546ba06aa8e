package decide

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/scope"
)

// txDevices is the part of a transaction that chooses and grants devices.
type txDevices struct {
	tx        *txState
	known     Devices
	inventory *inventory.Inventory

	// queues has the locked queues of devices, and byQueue the locked devices, each in the order of their names.
	queues  []scope.Scope
	byQueue map[scope.Scope][]*inventory.Device

	lastOffer     *deviceOffer              // nil after a change
	lockedDemands map[inventory.Demand]bool // the results of isDemandLocked
	demands       []inventory.Demand        // of the commands so far
	lastLine      *inventory.Line           // of the last pass over a queue

	requested    map[*inventory.Device]bool // chosen by new requests, for the attempt that follows with more locks
	deferred     map[scope.Scope]bool       // free devices that a request for any device may get first
	passedOn     []scope.Scope              // devices whose next lease is being granted without a reset
	surveyNeeded *SurveyNeededError         // fails the transaction
}

// newTxDevices indexes the devices among the scopes that tx has locked.
func newTxDevices(tx *txState, known Devices) txDevices {
	s := txDevices{
		tx:        tx,
		known:     known,
		inventory: known.Free.Inventory(),
		requested: map[*inventory.Device]bool{},
		deferred:  map[scope.Scope]bool{},
	}
	for sc := range tx.ids {
		if device.IsQueue(sc) {
			s.queues = append(s.queues, sc)
		} else if d := s.inventory.Find(sc); d != nil {
			if s.byQueue == nil {
				s.byQueue = map[scope.Scope][]*inventory.Device{}
			}
			queue := s.inventory.QueueOf(d)
			s.byQueue[queue] = append(s.byQueue[queue], d)
		}
	}
	slices.SortFunc(s.queues, scope.Scope.Compare)
	for _, locked := range s.byQueue {
		slices.SortFunc(locked, func(a, b *inventory.Device) int { return a.Scope.Compare(b.Scope) })
	}
	return s
}

func (s *txDevices) isLocked(d *inventory.Device) bool {
	_, locked := s.tx.ids[d.Scope]
	return locked
}
