package node_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// The code of release 0.4 has computed the values in this file. Do not change them.

const (
	releasedRequestDigest = "0a3907137c73060fbd8073e3252e7e8f422211133ac4e21b1105e60ae9cfe28b"
	releasedHoldRecord    = `{"key":"key","scope":"acme/environment:prod","holder":{"kind":"","id":""},"lease":"lease","epoch":7,` +
		`"fence":"token","uid":0,"binding":{"stream":true},"command_id":"01J0000000000000000000000A",` +
		`"asked":"0a3907137c73060fbd8073e3252e7e8f422211133ac4e21b1105e60ae9cfe28b","keep_for":3600000000000,` +
		`"lineage":"pipeline","family":"pipeline","ordinal":42,"link":"https://ci.example/7",` +
		`"options":{"lineage":"pipeline","ordinal":42,"operation":"deploy","reservation":"01J0000000000000000000000B",` +
		`"keep_for":3600000000000,"if_kept":true,"confined":true,"protected":true}}`
)

func withReleasedOptions(r *node.Request) {
	r.CommandID = "01J0000000000000000000000A"
	r.Reservation = "01J0000000000000000000000B"
	r.BasicOptions = node.BasicOptions{
		Patient:   true,
		Mode:      lease.ModeQueue,
		Priority:  2,
		Ordinal:   42,
		Lineage:   "pipeline",
		Operation: "deploy",
		Confined:  true,
		KeepFor:   time.Hour,
		IfKept:    true,
		Override:  "hotfix",
		Origin:    lease.Origin{Link: "https://ci.example/7", By: "kim"},
	}
}

func requireReleasedHoldRecord(t *testing.T, options ...requestOption) {
	b := setup(t)
	_, l := b.acquireWith(options...)
	record := b.records[l.ID]
	require.Equal(t, releasedRequestDigest, record.Asked)
	record.Key, record.Lease = "key", "lease" // they are random
	stored, err := json.Marshal(record)
	require.NoError(t, err)
	require.Equal(t, releasedHoldRecord, string(stored))
}

func TestHoldRecord_EqualsThatOfRelease04(t *testing.T) {
	t.Parallel()
	requireReleasedHoldRecord(t, withReleasedOptions)
}

func withIgnorableOption(r *node.Request) { r.Options.Unknown = "c03e01" }

func TestHoldRecord_HasNoIgnorableOption(t *testing.T) {
	t.Parallel()
	requireReleasedHoldRecord(t, withReleasedOptions, withIgnorableOption)
}
