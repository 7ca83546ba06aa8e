package postgres

import (
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// hostTimeout is for one of several hosts. Without a limit, a host that is switched
// off keeps the next one waiting for minutes.
const hostTimeout = 3 * time.Second

// preferPrimary sets defaults for a URL with several hosts. The authority works only on the
// primary, but libpq's default takes the first host that responds, even a standby.
func preferPrimary(c *pgconn.Config) {
	several := false
	for _, other := range c.Fallbacks { // the same host again, for a connection without TLS
		several = several || other.Host != c.Host || other.Port != c.Port
	}
	if !several {
		return
	}
	if c.ValidateConnect == nil {
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	if c.ConnectTimeout == 0 {
		c.ConnectTimeout = hostTimeout
	}
}

// resetOnReadOnlyError closes a connection whose server rejects a write as read-only, and calls
// reset. Otherwise the pool would keep using a former primary that came back as a standby.
func resetOnReadOnlyError(c *pgconn.Config, reset func()) {
	before := c.OnPgError
	c.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		if err.Code == readOnly {
			reset()
			return false
		}
		return before(conn, err)
	}
}
