package decide

import "github.com/forgeyard/concurrency/shared/lease"

// VerbStoreResponse stores the response of a call that has run outside a transaction.
const VerbStoreResponse Verb = "store-response"

// StoreResponse changes no record. The result of its command has text as its detail.
func StoreResponse(text string) Action {
	return Action{Verb: VerbStoreResponse,
		queueRule: func(*txState, lease.Facts) lease.Answer { return lease.Answer{Code: lease.Done, Detail: text} }}
}
