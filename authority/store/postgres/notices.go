package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/forgeyard/concurrency/authority/store"
)

// noticeChannel is what replicas listen on; it is the database's own.
const noticeChannel = "forgeyard_moved"

// messageChannel carries the questions to the nodes of other replicas, and their responses.
const messageChannel = "forgeyard_relay"

// probeEvery is how long the listening connection may be idle before a ping. probeTimeout is for
// the response.
const (
	probeEvery   = 15 * time.Second
	probeTimeout = 5 * time.Second
)

// Notices carries hints and messages between the replicas of one database.
type Notices struct {
	store *Store
	url   string

	heardMessage *func(text string) // nil: nobody listens. A plain func would make Notices incomparable
}

// Notices listens on a connection of its own to listenURL, which must lead to
// the server directly: a pooler in transaction mode takes a connection away
// after each transaction. Empty: the store's URL.
func (s *Store) Notices(listenURL string) *Notices {
	if listenURL == "" {
		listenURL = s.cfg.URL
	}
	return &Notices{store: s, url: listenURL}
}

// Notify sends texts, each below 8000 bytes, in a transaction of its own that
// waits for no fsync: they are hints.
func (n *Notices) Notify(ctx context.Context, texts []string) error {
	return n.notifyChannel(ctx, noticeChannel, texts)
}

// SendMessages is Notify for the function of OnMessage. The texts must differ from each other. They arrive
// in order, with no other text between them (Postgres manual, "NOTIFY").
func (n *Notices) SendMessages(ctx context.Context, texts []string) error {
	return n.notifyChannel(ctx, messageChannel, texts)
}

// OnMessage sets the function to which Listen passes the texts of SendMessages. Call it before Listen.
func (n *Notices) OnMessage(heard func(text string)) { n.heardMessage = &heard }

func (n *Notices) notifyChannel(ctx context.Context, channel string, texts []string) error {
	p := &pgx.Batch{}
	p.Queue(`SELECT set_config('synchronous_commit', 'off', true)`) // the pipeline is one transaction
	p.Queue(`SELECT pg_notify($1, t) FROM unnest($2::text[]) AS t`, channel, texts)
	return translateError(n.store.pool.SendBatch(ctx, p).Close())
}

// Listen calls ready when it listens and heard for each text, until ctx is
// done or the connection is lost, which is store.ErrUnavailable.
func (n *Notices) Listen(ctx context.Context, ready func(), heard func(text string)) error {
	pc, err := newPoolConfig(Config{URL: n.url})
	if err != nil {
		return err
	}
	pc.ConnConfig.LookupFunc = n.store.pool.Config().ConnConfig.LookupFunc // it knows the last addresses
	delayCancelRequest(pc.ConnConfig)
	conn, err := pgx.ConnectConfig(ctx, pc.ConnConfig)
	if err != nil {
		return fmt.Errorf("listen: %w: %w", store.ErrUnavailable, err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		conn.Close(ctx)
	}()
	if _, err := conn.Exec(ctx, `LISTEN `+noticeChannel+`; LISTEN `+messageChannel); err != nil {
		return fmt.Errorf("listen: %w", translateError(err))
	}
	ready()
	for {
		got, err := awaitNotification(ctx, conn)
		switch {
		case err != nil:
			return fmt.Errorf("listen: %w: %w", store.ErrUnavailable, err)
		case got == nil || got.Payload == "":
		case got.Channel == noticeChannel:
			heard(got.Payload)
		case n.heardMessage != nil:
			(*n.heardMessage)(got.Payload)
		}
	}
}

// awaitNotification returns the next notification. If the connection stays idle, it sends a ping and
// returns nil.
func awaitNotification(ctx context.Context, conn *pgx.Conn) (*pgconn.Notification, error) {
	idle, cancel := context.WithTimeout(ctx, probeEvery)
	defer cancel()
	got, err := conn.WaitForNotification(idle)
	switch {
	case err == nil:
		return got, nil
	case ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) || conn.IsClosed():
		return nil, err
	}
	probe, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return nil, conn.Ping(probe)
}
