package decide

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// The record of a queue of devices has the version of the inventory under which they are granted: its digest
// and a counter. A replica stores the version of its own inventory, and then reads what is in use. While that
// version stays, no replica grants under another inventory, so no alias can be added (DESIGN 3, Devices).

// VerbAnnounceInventory is the command that stores the version of an inventory.
const VerbAnnounceInventory Verb = "announce-inventory"

// PoolSurvey is what a replica has read about the devices of one queue.
type PoolSurvey struct {
	Inventory  *inventory.Inventory
	Generation epoch.Generation // a data loss can bring former uses back
	Version    string           // the version of the queue before the read
	Aliases    *inventory.Aliases
}

// SurveyNeededError says that a device cannot be granted before the replica has a new PoolSurvey.
type SurveyNeededError struct {
	Queue      scope.Scope
	Generation epoch.Generation
	Stored     string // the version that the queue has
	Needed     string // equal to Stored if that is a version of this inventory
}

// Error implements error.
func (e *SurveyNeededError) Error() string {
	return fmt.Sprintf("decide: the inventory of %s has changed", e.Queue.Tenant())
}

// AnnounceInventory stores the version that e needs, unless another replica has been faster.
func AnnounceInventory(e *SurveyNeededError) Action {
	return Action{Verb: VerbAnnounceInventory, Scope: e.Queue,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			done := lease.Answer{Code: lease.Done}
			if c.Scope.Listing != e.Stored || f.Generation != e.Generation {
				return lease.Change{}, done
			}
			c.Scope.Listing = e.Needed
			return lease.Change{Scope: &c.Scope}, done
		}}
}

// nextVersion returns stored if it has the digest. Otherwise it raises the counter, so no version is used twice.
func nextVersion(stored, digest string) string {
	storedDigest, counter, _ := strings.Cut(stored, "/")
	if storedDigest == digest {
		return stored
	}
	n, _ := strconv.Atoi(counter) // 0 before the first version
	return digest + "/" + strconv.Itoa(n+1)
}

// requireSurvey fails the transaction unless the replica knows all aliases of d.
func (s *txState) requireSurvey(f lease.Facts, d *inventory.Device) {
	if s.decider.Devices.Surveys == nil {
		return
	}
	inv := s.currentInventory()
	queue := inv.QueueOf(d)
	survey := s.decider.Devices.Surveys[queue]
	stored := s.scopeRecord(queue).Listing
	if survey.Inventory == inv && survey.Generation == f.Generation && survey.Version == stored {
		return
	}
	s.devices.surveyNeeded = &SurveyNeededError{
		Queue:      queue,
		Generation: f.Generation,
		Stored:     stored,
		Needed:     nextVersion(stored, inv.DigestOf(queue)),
	}
}

// aliasesIn returns nil if the queue has no survey for the inventory in force.
func (d Devices) aliasesIn(queue scope.Scope) *inventory.Aliases {
	if survey := d.Surveys[queue]; survey.Inventory == d.Free.Inventory() {
		return survey.Aliases
	}
	return nil
}

// aliasesOf returns the known aliases of a device of the inventory.
func (d Devices) aliasesOf(listed *inventory.Device) []inventory.Alias {
	return d.aliasesIn(d.Free.Inventory().QueueOf(listed)).Of(listed.Scope)
}

// RecordEndedAliases saves later transactions the locks of aliases whose use has ended.
func (d Devices) RecordEndedAliases(ended []scope.Scope) {
	for _, survey := range d.Surveys {
		for _, sc := range ended {
			survey.Aliases.Remove(sc)
		}
	}
}

// listEndedAliases returns the locked aliases that are not in use under an outdated listing any more.
func (s *txState) listEndedAliases() []scope.Scope {
	var out []scope.Scope
	for _, queue := range s.devices.queues {
		aliases := s.decider.Devices.aliasesIn(queue)
		for sc := range s.ids {
			if aliases.Has(sc) && !s.hasOutdatedListing(sc) {
				out = append(out, sc)
			}
		}
	}
	return out
}
