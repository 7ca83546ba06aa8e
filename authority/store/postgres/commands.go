package postgres

import (
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
)

// queueCommandInserts inserts the ids first, so a concurrent duplicate waits here (FC-95). The next
// statement reads the result of the other transaction, because its snapshot sees that commit.
func queueCommandInserts(p *pgx.Batch, cmds []store.Command) {
	if len(cmds) == 0 {
		return
	}
	sorted := slices.SortedFunc(slices.Values(cmds), compareCommands)
	principals := columnArray(sorted, func(c store.Command) string { return c.Principal })
	ids := columnArray(sorted, func(c store.Command) string { return c.ID })
	digests := columnArray(sorted, func(c store.Command) []byte { return slices.Clone(c.Digest[:]) })
	p.Queue(`INSERT INTO command (principal, id, digest, at)
		SELECT principal, id, digest, clock_timestamp() FROM unnest($1::text[], $2::text[], $3::bytea[]) AS t(principal, id, digest)
		ON CONFLICT DO NOTHING`, principals, ids, digests)
	p.Queue(`SELECT c.principal, c.id, c.digest, c.result FROM command c JOIN unnest($1::text[], $2::text[]) AS t(principal, id)
		ON c.principal = t.principal AND c.id = t.id WHERE c.result IS NOT NULL`, principals, ids)
}

func readStoredResults(r pgx.BatchResults, cmds []store.Command) (map[int]store.Stored, error) {
	replayed := map[int]store.Stored{}
	if len(cmds) == 0 {
		return replayed, nil
	}
	if _, err := r.Exec(); err != nil {
		return nil, translateError(err)
	}
	at := make(map[[2]string]int, len(cmds))
	for i, c := range cmds {
		at[[2]string{c.Principal, c.ID}] = i
	}
	rows, err := r.Query()
	if err != nil {
		return nil, translateError(err)
	}
	defer rows.Close()
	for rows.Next() {
		var key [2]string
		var digest []byte
		var stored store.Stored
		if err := rows.Scan(&key[0], &key[1], &digest, &stored.Result); err != nil {
			return nil, translateError(err)
		}
		copy(stored.Digest[:], digest)
		replayed[at[key]] = stored
	}
	return replayed, translateError(rows.Err())
}
