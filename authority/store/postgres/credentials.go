package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// refreshCredentials reads the files that the URL names again, before a new connection: the password file,
// the service file and the certificates. So they can rotate while the replica runs.
func (s *Store) refreshCredentials(c *pgx.ConnConfig) {
	current, err := pgxpool.ParseConfig(s.cfg.URL)
	if err != nil {
		return // a file is being replaced, or is gone; those from the start may still work
	}
	fresh := current.ConnConfig
	c.User, c.Password = fresh.User, fresh.Password
	if c.Host == fresh.Host && c.Port == fresh.Port { // a TLS configuration is for one host
		c.TLSConfig, c.Fallbacks = fresh.TLSConfig, fresh.Fallbacks
	}
}

// connectOutsidePool opens a connection like those of the pool.
func (s *Store) connectOutsidePool(ctx context.Context) (*pgx.Conn, error) {
	config := s.pool.Config().ConnConfig
	s.refreshCredentials(config)
	return pgx.ConnectConfig(ctx, config)
}
