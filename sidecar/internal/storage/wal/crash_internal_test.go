package wal

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const sectorBytes = 512

// disk is a file behind a cache. At a power loss, each sector has any content that it had since
// the last sync.
type disk struct {
	cached   []byte
	synced   []byte
	versions map[int][][]byte // by sector
	step     func() error     // runs before each write and each sync
}

func (d *disk) WriteAt(text []byte, at int64) (int, error) {
	if err := d.step(); err != nil {
		return 0, err
	}
	end := int(at) + len(text)
	d.cached = append(d.cached, make([]byte, max(0, end-len(d.cached)))...)
	copy(d.cached[at:], text)
	for s := int(at) / sectorBytes; s*sectorBytes < end; s++ {
		d.versions[s] = append(d.versions[s], bytes.Clone(d.cached[s*sectorBytes:min((s+1)*sectorBytes, len(d.cached))]))
	}
	return len(text), nil
}

func (d *disk) datasync() error {
	if err := d.step(); err != nil {
		return err
	}
	d.synced = bytes.Clone(d.cached)
	clear(d.versions)
	return nil
}

func (d *disk) Close() error { return nil }

func (d *disk) afterPowerLoss(r *rand.Rand) []byte {
	text := make([]byte, len(d.synced)+r.IntN(len(d.cached)-len(d.synced)+1))
	copy(text, d.synced)
	for s := 0; s*sectorBytes < len(text); s++ {
		if i := r.IntN(len(d.versions[s]) + 1); i > 0 {
			copy(text[s*sectorBytes:], d.versions[s][i-1])
		}
	}
	return text
}

func onDisk(t testing.TB, size uint64) (*Log, *disk) {
	d := &disk{versions: map[int][][]byte{}, step: func() error { return nil }}
	l, err := initLog(d, 0, size)
	require.NoError(t, err)
	return l, d
}

// history is what a user of a log knows.
type history struct {
	records          [][]byte // all that were given to Append
	appended, synced int
	stored           Position
}

// check demands that a file has at least the first n records, and only records of the history.
func (h *history) check(t *testing.T, text []byte, n int) {
	got, err := replayBytes("log", text, h.stored)
	require.NoError(t, err)
	rest := h.records[h.stored.records:]
	require.GreaterOrEqual(t, int(h.stored.records)+len(got), n)
	require.True(t, len(got) <= len(rest) && slices.EqualFunc(got, rest[:len(got)], bytes.Equal))
}

func (h *history) act(t *testing.T, l *Log, r *rand.Rand) {
	switch r.IntN(6) {
	case 0:
		h.stored = l.End()
		l.Release(h.stored)
	case 1, 2:
		require.NoError(t, l.Sync())
		h.synced = h.appended
	default:
		for range 1 + r.IntN(3) {
			h.records = append(h.records, bytes.Repeat([]byte{byte(len(h.records))}, r.IntN(900)))
		}
		if err := l.Append(h.records[h.appended:]...); err != nil {
			require.ErrorIs(t, err, ErrFull)
			h.records = h.records[:h.appended]
		}
		h.appended = len(h.records)
	}
}

func TestACrashAtAnyWriteKeepsWhatWasSynced(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			l, d := onDisk(t, 5000+seed*311)
			h := &history{stored: l.End()}
			d.step = func() error {
				h.check(t, d.cached, h.appended)
				for range 4 {
					h.check(t, d.afterPowerLoss(r), h.synced)
				}
				return nil
			}
			for range 150 {
				h.act(t, l, r)
				require.NoError(t, d.step())
			}
			require.Greater(t, l.end.offset, 3*l.header.size, "the ring went round")
		})
	}
}

func TestAnErrorIsFinal(t *testing.T) {
	t.Parallel()
	for failing := range 4 { // zeros, record, sync, header
		l, d := onDisk(t, pageBytes)
		steps := 0
		d.step = func() error {
			steps++
			if steps == failing+1 {
				return syscall.EIO
			}
			return nil
		}
		_ = l.Append([]byte("first"))
		require.ErrorIs(t, l.Sync(), syscall.EIO)
		require.ErrorIs(t, l.Append([]byte("second")), syscall.EIO)
		require.ErrorIs(t, l.Sync(), syscall.EIO)
		require.Equal(t, failing+1, steps)
	}
}

// FuzzReplay writes over a part of a log and cuts it. Replay returns all records, or an error
// and the first ones. Any other file must not make it panic.
func FuzzReplay(f *testing.F) {
	l, d := onDisk(f, 200)
	require.NoError(f, l.Append(make([]byte, 120)))
	from, records := l.End(), [][]byte{[]byte("first"), {}, bytes.Repeat([]byte("wraps"), 10), []byte("last")}
	l.Release(from)
	require.NoError(f, l.Append(records...))
	require.NoError(f, l.Sync())
	f.Add([]byte{}, uint16(0), uint16(0))
	f.Add([]byte{0xff}, uint16(pageBytes+140), uint16(0))
	f.Add(header{run: from.run, size: 1 << 63, synced: 9}.appendTo(nil), uint16(0), uint16(7))
	f.Fuzz(func(t *testing.T, garbage []byte, at, cut uint16) {
		_, _ = replayBytes("log", garbage, from)
		text := bytes.Clone(d.cached)
		copy(text[int(at)%len(text):], garbage)
		got, err := replayBytes("log", text[:len(text)-int(cut)%len(text)], from)
		require.True(t, len(got) <= len(records) && slices.EqualFunc(got, records[:len(got)], bytes.Equal))
		require.True(t, err != nil || len(got) == len(records))
	})
}
