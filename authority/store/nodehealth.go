package store

import (
	"encoding/json"
	"time"

	"github.com/forgeyard/concurrency/shared/nodehealth"
)

// HealthReport is what a node has reported about itself.
type HealthReport struct {
	Node    string
	Tenants []string
	Report  nodehealth.Report
	At      time.Time // of its arrival, by the store's clock
}

// EncodeHealth returns the text of the column that the SQL stores have for it.
func EncodeHealth(h nodehealth.Health) string {
	text, err := json.Marshal(h)
	if err != nil { // a time beyond the year 9999
		return ""
	}
	return string(text)
}

// DecodeHealth reads that column. What it cannot read counts as no report, because the row of a
// node is needed to admit it.
func DecodeHealth(text string) nodehealth.Health {
	var h nodehealth.Health
	if text == "" || json.Unmarshal([]byte(text), &h) != nil {
		return nodehealth.Health{}
	}
	return h
}
