package slowness_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const (
	// idleAfter is when the writes of the start are over.
	idleAfter = 90 * time.Second
	// idleLength ends before the first checkpoint of Postgres, which adds whole pages to the WAL.
	idleLength = 3 * time.Minute
)

// writes is what an installation has written. All but commits are in kB.
type writes struct {
	authority int
	sidecar   int
	wal       int
	// commits counts the transactions of Postgres that have written.
	commits int
}

// The limits lie a little above the most that release 0.6 wrote in three runs. On Postgres that was 738 kB of the
// authority, 16 kB of the sidecar, 81 kB of WAL and 278 commits. The embedded authority wrote 1,508 kB.
var (
	idleLimitsOnPostgres = writes{authority: 780, sidecar: 50, wal: 90, commits: 290}
	idleLimitsEmbedded   = writes{authority: 1600, sidecar: 50}
)

func TestIdle_WritesWithinItsLimits(t *testing.T) {
	if !isLongForm() {
		t.Skip("takes five minutes: set LONG=1")
	}
	runIsolated(t, "authority, kB\tsidecar, kB\tWAL, kB\tcommits", []isolatedCase{
		{
			name: "postgres",
			run: func(t *testing.T, bin string) string {
				m := prepareTeam(t, bin)
				return m.checkIdleWrites(m.startPostgres(false), idleLimitsOnPostgres)
			},
		},
		{
			name: "embedded",
			run: func(t *testing.T, bin string) string {
				return prepareTeam(t, bin).checkIdleWrites("sqlite", idleLimitsEmbedded)
			},
		},
	})
}

// mountExt4 covers the directory $0 with a disk of the user $1. The kernel counts no writes to a tmpfs.
const mountExt4 = `
image=$(mktemp)
truncate -s 1G "$image"
mkfs.ext4 -q -b 4096 "$image"
mount -o loop "$image" "$0"
rmdir "$0/lost+found"
chown "$1:" "$0"
chmod 700 "$0"`

func (m *team) checkIdleWrites(store string, limits writes) string {
	m.mustRun(rootUser, "sh", "-ec", mountExt4, authorityData, "forgeyard-authority")
	m.mustRun(rootUser, "sh", "-ec", mountExt4, sidecarData, "ci")
	authority := m.startAuthority(store)
	sidecar := m.startSidecar()
	waitUntil(m.t, time.Now().Add(idleAfter))
	before := m.countWrites(authority, sidecar)
	waitUntil(m.t, time.Now().Add(idleLength))
	w := m.countWrites(authority, sidecar)
	w.authority -= before.authority
	w.sidecar -= before.sidecar
	w.wal -= before.wal
	w.commits -= before.commits

	assert.Positive(m.t, w.authority, "the kernel has counted nothing")
	assert.LessOrEqual(m.t, w.authority, limits.authority, "kB of the authority")
	assert.LessOrEqual(m.t, w.sidecar, limits.sidecar, "kB of the sidecar")
	assert.LessOrEqual(m.t, w.wal, limits.wal, "kB of WAL")
	assert.LessOrEqual(m.t, w.commits, limits.commits, "commits")
	return fmt.Sprintf("%d\t%d\t%d\t%d", w.authority, w.sidecar, w.wal, w.commits)
}

func (m *team) countWrites(authority, sidecar *cluster.Process) writes {
	w := writes{authority: m.readWrittenKB(authority), sidecar: m.readWrittenKB(sidecar)}
	if m.postgres == nil {
		return w
	}
	ctx := m.t.Context()
	conn, err := pgx.Connect(ctx, m.postgres.URL("postgres"))
	require.NoError(m.t, err)
	defer conn.Close(ctx)
	const query = `SELECT (pg_current_wal_lsn() - '0/0')::bigint / 1000, txid_snapshot_xmax(txid_current_snapshot())`
	require.NoError(m.t, conn.QueryRow(ctx, query).Scan(&w.wal, &w.commits))
	return w
}

func (m *team) readWrittenKB(p *cluster.Process) int {
	_, value, _ := strings.Cut(poll.ReadText(fmt.Sprintf("/proc/%d/io", p.PID())), "\nwrite_bytes:")
	var written int
	_, err := fmt.Sscan(value, &written)
	require.NoError(m.t, err)
	return written / 1000
}
