package doctor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestTheDoctorNamesEachSettingThatWouldNotOutlastAFailover(t *testing.T) {
	t.Parallel()
	declareWith := func(setting, value string) func(*facts) {
		return func(f *facts) { f.failover.Lossless, f.database.Settings[setting] = true, value }
	}
	for name, c := range map[string]struct {
		change   func(*facts)
		severity Severity
		names    string
	}{
		"the tested settings":   {func(*facts) {}, OK, ""},
		"no grace":              {func(f *facts) { f.Sessions[0].Grace = 0 }, Warning, "session.grace"},
		"no grace, no standby":  {func(f *facts) { f.Sessions[0].Grace, f.database.Standbys = 0, 0 }, OK, ""},
		"a short max_ttl":       {func(f *facts) { f.rules.MaxTTL = 30 * time.Second }, Warning, "timing.max_ttl"},
		"the same, declared":    {func(f *facts) { f.rules.MaxTTL, f.failover.Lossless = 30*time.Second, true }, OK, ""},
		"declared, no names":    {declareWith("synchronous_standby_names", ""), Critical, "store.failover"},
		"declared, local":       {declareWith("synchronous_commit", "local"), Critical, "store.failover"},
		"declared, and managed": {func(f *facts) { declareWith("synchronous_standby_names", "")(f); f.database.Managed = true }, OK, ""},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Unix(1e9, 0)
			f := &facts{
				rules:    lease.Facts{Now: now, MaxTTL: time.Minute, LockDelay: 2500 * time.Millisecond},
				database: store.Database{Standbys: 1, Settings: map[string]string{"synchronous_standby_names": "*", "synchronous_commit": "on"}},
			}
			f.Sessions = []lease.Session{{TTL: 15 * time.Second, Grace: 2 * time.Minute, ExpiresAt: now.Add(time.Second)}}
			c.change(f)
			findings := checkFailover(f).findings
			if c.severity == OK {
				require.Empty(t, findings)
				return
			}
			require.Len(t, findings, 1)
			require.Equal(t, c.severity, findings[0].Severity)
			require.Contains(t, findings[0].Evidence, c.names)
		})
	}
}

func TestCheckFailover_SaysWhichJobsOutlastWhichOutage(t *testing.T) {
	t.Parallel()
	f := &facts{rules: lease.Facts{MaxTTL: time.Minute, LockDelay: 2500 * time.Millisecond}, database: store.Database{Standbys: 2}}
	require.Contains(t, checkFailover(f).summary, "outlast a failover of 50s.")
	require.Contains(t, checkFailover(f).summary, "end after 14s, unless session.ttl is longer.")

	f.failover.Lossless = true
	require.Contains(t, checkFailover(f).summary, "outlast a failover of 2m14s.")
}

func TestCheckFailover_NamesTheSettingOfAPooler(t *testing.T) {
	t.Parallel()
	require.NotContains(t, checkFailover(&facts{}).summary, "server_login_retry")

	v := checkFailover(&facts{database: store.Database{Pooled: true}})
	require.Contains(t, v.summary, "server_login_retry = 1")
	require.Empty(t, v.findings, "no change of the pooler could clear one")
}
