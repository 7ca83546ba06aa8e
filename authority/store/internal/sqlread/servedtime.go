package sqlread

import "time"

// ExpiredSessions returns the query for store.ServedTimeRecords.Expired. Its arguments are SQL expressions.
func ExpiredSessions(now, limit string) string {
	const hasLease = `s.id IN (SELECT l.session FROM lease l WHERE l.state <> 'ended')`
	return `SELECT s.id, s.expires_at FROM session s WHERE s.expires_at <= ` + now + ` AND (s.ended = '' OR ` + hasLease + `)
		ORDER BY ` + hasLease + ` DESC, s.expires_at DESC LIMIT ` + limit
}

// Expiry is a row of ExpiredSessions.
type Expiry struct {
	session string
	at      time.Time
}

// ScanExpiry scans a row of ExpiredSessions.
func ScanExpiry(r Row) (e Expiry, err error) {
	err = r.Decode(&e.session, &e.at)
	return e, err
}

// IndexExpiries returns the times by session.
func IndexExpiries(rows []Expiry, err error) (map[string]time.Time, error) {
	index := make(map[string]time.Time, len(rows))
	for _, e := range rows {
		index[e.session] = e.at
	}
	return index, err
}
