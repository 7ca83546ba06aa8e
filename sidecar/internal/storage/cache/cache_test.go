package cache_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func open(t *testing.T, dir string) (*cache.Cache, cache.Damage) {
	t.Helper()
	c, damage, err := cache.Open(cache.Config{Dir: dir, Now: time.Unix(1, 0)})
	require.NoError(t, err)
	return c, damage
}

// attempt is what runs while the file is closed.
var attempt = cache.Attempt{
	ID:      "A",
	Name:    idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "web", Key: "k"},
	Digest:  idempotency.Request{Method: "POST"}.Digest(),
	Binding: node.Binding{PID: 7, StartTime: 8},
	Told:    true,
}

func fill(t *testing.T, dir string) {
	t.Helper()
	c, damage := open(t, dir)
	require.Empty(t, damage.SetAside)
	sc, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	require.NoError(t, c.Apply(node.SessionRecord{ID: "S", Nonce: "n"}))
	require.NoError(t, c.Apply(node.HoldRecord{Lease: "L", Scope: sc, Epoch: 7, Key: "k"}))
	require.NoError(t, c.PutAttempt(attempt))
	require.NoError(t, c.Apply(node.Receipt{Scope: "acme/environment:prod", Epoch: 7, Seal: []byte("seven")}))
	require.NoError(t, c.Apply(node.Receipt{Scope: "acme/environment:prod", Epoch: 6, Seal: []byte("six")}))
	require.NoError(t, c.Close())
}

func TestCacheSurvivesAReopen(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	fill(t, dir)
	c, _ := open(t, dir)
	defer c.Close()
	left, err := c.Load()
	require.NoError(t, err)
	require.Equal(t, "S", left.Session.ID)
	require.Len(t, left.Holds, 1)
	require.EqualValues(t, 7, left.Holds[0].Epoch)
	require.NoError(t, c.Apply(node.DeleteSession{}))
	left, err = c.Load()
	require.NoError(t, err)
	require.Empty(t, left.Holds)
	attempts, err := c.Attempts()
	require.NoError(t, err)
	require.Equal(t, []cache.Attempt{attempt}, attempts, "nor what runs")
	receipts := c.Receipts()
	require.Len(t, receipts, 1, "a reset forgets no epoch")
	require.EqualValues(t, 7, receipts[0].Epoch, "the highest stays")
}

// TestFC56_DamagedFileIsSetAsideAndTheReceiptsAreKept damages the file in
// every way that a power loss or a bad disk can.
//
// Field case FC-56: A bolt file that a power loss had damaged crashed the process when it was opened
// (https://github.com/etcd-io/bbolt/issues/562, https://github.com/etcd-io/bbolt/issues/778).
// Here: The sidecar sets a damaged file aside, starts uncertain, and keeps the highest epochs that it has seen.
func TestFC56_DamagedFileIsSetAsideAndTheReceiptsAreKept(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func([]byte) []byte{
		"truncated":      func(b []byte) []byte { return b[:len(b)/3] },
		"one page left":  func(b []byte) []byte { return b[:4096] },
		"zeroed":         func(b []byte) []byte { return make([]byte, len(b)) },
		"garbage":        func(b []byte) []byte { return []byte("this is no database at all") },
		"scrambled data": func(b []byte) []byte { return scramble(b, 2*4096) },
		"scrambled meta": func(b []byte) []byte { return scramble(b, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			fill(t, dir)
			path := filepath.Join(dir, "cache.db")
			text, err := os.ReadFile(path)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(path, damage(text), 0o600))
			c, report := open(t, dir)
			defer c.Close()
			require.NotEmpty(t, report.SetAside)
			require.Error(t, report.Cause)
			require.FileExists(t, report.SetAside)
			left, err := c.Load()
			require.NoError(t, err)
			require.Zero(t, left.Session, "it starts with nothing")
			receipts := c.Receipts()
			require.Len(t, receipts, 1)
			require.EqualValues(t, 7, receipts[0].Epoch)
		})
	}
}

// A backup that reads the file locks it. The node would lose its leases if that counted as
// damage.
func TestALockedFileIsNotSetAside(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	dir := t.TempDir()
	fill(t, dir)
	backup, err := os.Open(filepath.Join(dir, "cache.db"))
	require.NoError(t, err)
	require.NoError(t, syscall.Flock(int(backup.Fd()), syscall.LOCK_SH))
	_, damage, err := cache.Open(cache.Config{Dir: dir, Now: time.Unix(1, 0)})
	require.Error(t, err)
	require.Empty(t, damage.SetAside)
	require.NoError(t, backup.Close())
	c, damage := open(t, dir)
	defer c.Close()
	require.Empty(t, damage.SetAside)
	left, err := c.Load()
	require.NoError(t, err)
	require.NotZero(t, left.Session)
}

// TestFC56_AnyPageMayBeDamaged overwrites each page in turn: the file is set
// aside, or still good; the process lives and the receipts are there in any case.
func TestFC56_AnyPageMayBeDamaged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	fill(t, dir)
	good, err := os.ReadFile(filepath.Join(dir, "cache.db"))
	require.NoError(t, err)
	page := os.Getpagesize()
	for at := 0; at < len(good); at += page {
		bad := append([]byte(nil), good...)
		copy(bad[at:at+page], scramble(good[at:at+page], 0))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "cache.db"), bad, 0o600))
		c, _ := open(t, dir)
		_, err := c.Load()
		require.NoError(t, err, "page %d", at/page)
		receipts := c.Receipts()
		require.Len(t, receipts, 1)
		require.NoError(t, c.Close())
	}
}

func scramble(b []byte, from int) []byte {
	out := append([]byte(nil), b...)
	for i := from; i < len(out); i++ {
		out[i] ^= byte(i*31 + 17)
	}
	return out
}

func TestOneProcessHasTheDirectory(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "lock")
	first, err := cache.Acquire(path)
	require.NoError(t, err)
	_, err = cache.Acquire(path)
	require.ErrorIs(t, err, cache.ErrInUse)
	require.NotZero(t, first.ID().Inode)
	require.NoError(t, first.Close())
	second, err := cache.Acquire(path)
	require.NoError(t, err)
	require.Equal(t, first.ID(), second.ID())
	require.NoError(t, second.Close())
}

func TestOnlyTheHighestReceiptsAreKept(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, _ := open(t, dir)
	var changes []node.Change
	for i := range 200 {
		changes = append(changes, node.Receipt{Scope: fmt.Sprint("acme/environment:e-", i), Epoch: epoch.Epoch(i*77%200 + 1), Seal: []byte("seal")})
	}
	require.NoError(t, c.Apply(changes...))
	require.NoError(t, c.Close())
	require.NoError(t, os.Remove(filepath.Join(dir, "receipts.json")))
	c, _ = open(t, dir)
	defer c.Close()
	receipts := c.Receipts()
	require.Len(t, receipts, 64)
	require.EqualValues(t, 200, receipts[0].Epoch)
	require.EqualValues(t, 137, receipts[63].Epoch)
}

func TestAWriteCountsAlthoughTheCopyOfTheReceiptsFails(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, _ := open(t, dir)
	defer c.Close()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "receipts.json"), 0o700))
	require.ErrorIs(t, c.Apply(node.Nonce("n"), node.Receipt{Scope: "acme/environment:prod", Epoch: 1}), cache.ErrNoCopy)
	left, err := c.Load()
	require.NoError(t, err)
	require.Equal(t, "n", left.Nonce)
}

// TestFC56_ADamagedHeaderBringsNoOlderStateBack: bbolt would use its other header, whose pages a
// commit that was killed has begun to overwrite.
func TestFC56_ADamagedHeaderBringsNoOlderStateBack(t *testing.T) {
	t.Parallel()
	dir, page := t.TempDir(), os.Getpagesize()
	c, _ := open(t, dir)
	defer c.Close()
	before, err := os.ReadFile(filepath.Join(dir, "cache.db"))
	require.NoError(t, err)
	for i := range 10 {
		require.NoError(t, c.Apply(node.WaitingRecord{Request: fmt.Sprint(i*7%31, strings.Repeat("x", 300))}, node.DeleteWaiting(fmt.Sprint(i*i%31, strings.Repeat("x", 300)))))
		after, err := os.ReadFile(filepath.Join(dir, "cache.db"))
		require.NoError(t, err)
		for header := range 2 {
			killed, other := slices.Concat(before[:2*page], after[2*page:]), t.TempDir()
			clear(killed[header*page:][:page])
			require.NoError(t, os.WriteFile(filepath.Join(other, "cache.db"), killed, 0o600))
			next, damage := open(t, other)
			require.NoError(t, next.Close())
			require.NotEmpty(t, damage.SetAside)
		}
		before = after
	}
}
