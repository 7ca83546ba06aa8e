package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// readStatus reads the identity of the file, its generation and the version of its domains. The incarnation
// counter stands for the timeline: it rises with every start.
func readStatus(ctx context.Context, q querier) (st store.ReplicaStatus, err error) {
	var incarnation int64
	err = q.QueryRowContext(ctx, selectStatus).Scan(&st.Identity.System, &incarnation, &st.Generation, &st.Domains)
	st.Identity.Timeline = strconv.FormatInt(incarnation, 10)
	return st, translateError(err)
}

// RegisterReplica implements store.Store: it registers the replica. One process has the file, so no other
// incarnation is ever live and every start raises the generation (DESIGN 3, Epoch 3), above the
// restore marker too. The marker is written before the commit: it may be ahead, never behind.
func (s *Store) RegisterReplica(ctx context.Context, inc store.Incarnation) (store.ReplicaStatus, error) {
	var st store.ReplicaStatus
	var written restoreMarker
	err := s.inUncountedTx(ctx, func(ctx context.Context, tx writeTx) error {
		marker, err := s.marker.load()
		if err != nil {
			return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
		}
		if st, err = readStatus(ctx, tx); err != nil {
			return err
		}
		if st.Identity.System, err = s.settleAuthority(ctx, tx, marker, st, inc); err != nil {
			return err
		}
		identity, stored := st.Identity, st.Generation
		st.Now = s.now()
		st.Generation, err = marker.nextGeneration(stored, max(inc.Witness, inc.Used), st.Now)
		if err != nil {
			return err
		}
		st.Raised = true
		p, err := readPreviousRun(ctx, tx, inc.LockDelay)
		if err != nil {
			return err
		}
		why := dataLossReason(inc, marker.staleFileReason(p.incarnation, p.renewals), stored)
		st.MayHaveLostData, st.DataLossAt = why != "", p.silence.LostAt
		if st.MayHaveLostData {
			st.DataLossAt = st.Now
		}
		st.Pausing = st.MayHaveLostData || p.silence.Pausing
		p.silence.Outside = marker.Longest
		st.Longest = p.silence.Longest(inc, st.Now, st.MayHaveLostData)
		incarnation := max(p.incarnation, marker.Incarnation) + 1
		written = restoreMarker{
			Authority:   identity.System,
			Incarnation: incarnation,
			Generation:  st.Generation,
			Renewals:    p.renewals,
			Longest:     st.Longest,
			Starting:    true,
		}
		if err := s.marker.save(written); err != nil {
			return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
		}
		st.Identity = store.Identity{System: identity.System, Timeline: strconv.FormatInt(incarnation, 10)}
		if err := s.writeStatus(ctx, tx, inc, incarnation, st); err != nil {
			return err
		}
		st.DataLoss = p.dataLoss
		if st.MayHaveLostData {
			st.DataLoss, err = s.applyDataLoss(ctx, tx, st, inc, why)
		}
		return err
	})
	if err != nil {
		return store.ReplicaStatus{}, err
	}
	s.renewals.saving.Lock()
	defer s.renewals.saving.Unlock()
	return st, s.saveMarker(s.marker, written, written.Renewals)
}

// previousRun is what the file has recorded before this start.
type previousRun struct {
	incarnation, renewals int64
	silence               store.Silence
	dataLoss              *lease.DataLoss
}

func readPreviousRun(ctx context.Context, tx writeTx, lockDelay time.Duration) (previousRun, error) {
	var p previousRun
	var pausing bool
	var dataLossAt, longest, replicas, sessions int64
	err := tx.QueryRowContext(ctx, `SELECT incarnation, renewals, cut_at, pausing, longest,
		(SELECT coalesce(max(longest), 0) FROM incarnation), (SELECT coalesce(max(ttl + max(lock_delay, ?)), 0) FROM session) FROM authority`, lockDelay.Microseconds()).
		Scan(&p.incarnation, &p.renewals, &dataLossAt, &pausing, &longest, &replicas, &sessions)
	span := func(n int64) time.Duration { return time.Duration(n) * time.Microsecond }
	p.silence = store.Silence{Stored: span(longest), LostAt: fromMicros(dataLossAt), Pausing: pausing, Replicas: span(replicas), Sessions: span(sessions)}
	if err != nil {
		return p, translateError(err)
	}
	p.dataLoss, err = readDataLoss(ctx, tx)
	return p, err
}

// saveMarker writes the progress of the database to the restore marker.
func (s *Store) saveMarker(file markerFile, r restoreMarker, renewals int64) error {
	r.Renewals = renewals
	r.Starting = false
	r.WrittenAt = s.now()
	s.lastMarker.Store(&r)
	if err := file.save(r); err != nil {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, wrapIfDiskFull(err))
	}
	s.renewals.saved.Store(renewals)
	return nil
}

// dataLossReason explains to the operator what shows a data loss, or returns "".
func dataLossReason(inc store.Incarnation, behind string, stored epoch.Generation) string {
	switch {
	case inc.Recover != "":
		return "recovery was requested: " + inc.Recover
	case behind != "": // the file was restored, or the marker is lost
		return behind
	case (inc.Witness != 0 && inc.Witness >= stored) || inc.Used > stored:
		return fmt.Sprintf("generation %d was seen, the file had %d", max(inc.Witness, inc.Used), stored)
	}
	return ""
}

func (s *Store) writeStatus(ctx context.Context, tx writeTx, inc store.Incarnation, incarnation int64, st store.ReplicaStatus) error {
	if _, err := tx.ExecContext(ctx, `UPDATE authority SET generation = ?, incarnation = ?, cut_at = ?, pausing = ?, longest = ?`,
		st.Generation, incarnation, toMicros(st.DataLossAt), st.Pausing, st.Longest.Microseconds()); err != nil {
		return translateError(err)
	}
	if _, err := tx.ExecContext(ctx, `DELETE FROM incarnation`); err != nil {
		return translateError(err)
	}
	_, err := tx.ExecContext(ctx, `INSERT INTO incarnation (id, renewed_at, longest) VALUES (?, ?, ?)`, inc.ID, toMicros(st.Now), inc.Silence().Microseconds())
	return translateError(err)
}

func (s *Store) EndPause(ctx context.Context, g epoch.Generation) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `UPDATE authority SET pausing = 0 WHERE generation = ?`, g)
		return translateError(err)
	})
}

// Heartbeat implements store.Store. The one writer never finds a locked row,
// so nothing is ever Skipped. It waits for one commit only: the next sweep updates the restore marker.
func (s *Store) Heartbeat(ctx context.Context, beats []lease.Beat, _ bool) (store.Beats, error) {
	out := store.Beats{Pulses: make([]store.Pulse, len(beats))}
	err := s.inNextWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		st, err := readStatus(ctx, tx)
		if err != nil {
			return err
		}
		out.Identity, out.Now = st.Identity, s.now()
		facts := lease.Facts{Now: out.Now, Generation: st.Generation}
		for i, b := range beats {
			if out.Pulses[i].Answer, err = applyHeartbeat(ctx, tx, facts, b); err != nil {
				return err
			}
		}
		return nil
	})
	return out, err
}

func applyHeartbeat(ctx context.Context, tx writeTx, f lease.Facts, b lease.Beat) (lease.Answer, error) {
	s, err := sqlread.ScanSession(decoder{tx.QueryRowContext(ctx, sessionByID, b.Session)})
	if err == sql.ErrNoRows {
		return lease.Answer{Code: lease.Rejected, Reason: lease.SessionUnknown, Detail: "session " + b.Session}, nil
	}
	if err != nil {
		return lease.Answer{}, translateError(err)
	}
	next, answer := lease.Heartbeat(f, s, b)
	if answer.Code != lease.Renewed {
		return answer, nil
	}
	_, err = tx.ExecContext(ctx, renewSession,
		toMicros(next.ExpiresAt), next.Applied.Generation, next.Applied.Version, next.ID)
	return answer, translateError(err)
}

// ReadServedTime implements store.ServedTime. One file has no failovers, so the timeline is empty.
func (s *Store) ReadServedTime(ctx context.Context, limit int) (r store.ServedTimeRecords, err error) {
	if err := s.read.QueryRowContext(ctx, `SELECT served_time FROM authority`).Scan(&r.Text); err != nil {
		return r, translateError(err)
	}
	r.Expired, err = sqlread.IndexExpiries(queryRows(ctx, s.read, sqlread.ScanExpiry, sqlread.ExpiredSessions("?", "?"), toMicros(s.now()), limit))
	return r, err
}

func (s *Store) SaveServedTime(ctx context.Context, text string) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `UPDATE authority SET served_time = ?`, text)
		return translateError(err)
	})
}
