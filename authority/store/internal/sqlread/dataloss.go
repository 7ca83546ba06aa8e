package sqlread

import (
	"encoding/json"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// DataLossQuery selects what ScanDataLoss reads.
// Data 0.3: it has declared a data loss by cut_at alone, so the text may describe an earlier one.
const DataLossQuery = `SELECT cut_at, data_loss_at = cut_at, data_loss FROM authority`

// ScanDataLoss reads the row of DataLossQuery. It returns nil if there was no data loss.
func ScanDataLoss(r Row) (*lease.DataLoss, error) {
	var at time.Time
	var isCurrent bool
	var text string
	if err := r.Decode(&at, &isCurrent, &text); err != nil || at.Unix() <= 0 {
		return nil, err
	}
	if !isCurrent {
		return &lease.DataLoss{At: at, AllTenants: true}, nil
	}
	d := &lease.DataLoss{At: at}
	if err := json.Unmarshal([]byte(text), d); err != nil {
		return nil, wrapWithRowKey("authority", "data_loss", err)
	}
	return d, nil
}

// SitesQuery selects what ScanSites reads.
const SitesQuery = `SELECT domains, coalesce((SELECT body FROM site_state WHERE version = domains), '') FROM authority`

// ScanSites reads the row of SitesQuery.
func ScanSites(r Row) (domain.State, error) {
	var version, body string
	if err := r.Decode(&version, &body); err != nil {
		return domain.State{}, err
	}
	return store.DecodeSites(version, body)
}

// BusyScopeIDsQuery selects the ids of the scopes that are not idle (store.DeferIdleScopes). Each part has
// a partial index with the same condition, so idle scopes cost nothing.
const BusyScopeIDsQuery = `SELECT scope_id FROM lease WHERE state <> 'ended'
	UNION SELECT id FROM scope WHERE state <> 'open'
	UNION SELECT id FROM scope WHERE queued > 0
	UNION SELECT id FROM scope WHERE name LIKE '%/device:%'`

// EncodeDataLoss returns the text of the column data_loss.
func EncodeDataLoss(d lease.DataLoss) string {
	text, _ := json.Marshal(d) // every field can be encoded
	return string(text)
}
