package main

import (
	"context"
	"crypto/rand"
	"errors"
	"net"

	"github.com/gomodule/redigo/redis"
)

// unlockScript deletes a lock only for its holder, as Redis documents for a lock on one server.
const unlockScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`

// startRedis starts a server that syncs every write before it answers.
func startRedis(ctx context.Context, l *lab) (*server, error) {
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(address) // a listener has made it
	l.noteVersion("Redis", "redis-server", "--version")
	return l.startServer(ctx, address, "redis-server", "--bind", host, "--port", port, "--dir", l.dir,
		"--appendonly", "yes", "--appendfsync", "always", "--save", "")
}

// redisLocks locks with SET NX PX. Each caller has a connection of its own.
func redisLocks(ctx context.Context, l *lab, r row) (*work, error) {
	s, err := l.redis()
	if err != nil {
		return nil, err
	}
	conns, keys := make([]redis.Conn, r.callers), make([]string, r.callers)
	for caller := range conns {
		conns[caller], err = redis.DialContext(ctx, "tcp", s.address, redis.DialReadTimeout(waitTimeout))
		if err != nil {
			return nil, err
		}
		keys[caller] = l.lockName(r, caller)
	}
	unlock := redis.NewScript(1, unlockScript)
	w := lockWork(r, func(ctx context.Context, caller int) (uint64, func(context.Context) error, error) {
		conn := conns[caller]
		key := keys[caller]
		holder := rand.Text()
		_, err := redis.String(conn.Do("SET", key, holder, "NX", "PX", waitTimeout.Milliseconds())) // a refusal is an error
		return 0, func(context.Context) error {
			deleted, err := redis.Bool(unlock.Do(conn, key, holder))
			if err == nil && !deleted {
				err = errors.New("the lock was lost")
			}
			return err
		}, errors.Join(err, ctx.Err())
	}, newProcessMeter("redis", s.PID()))
	w.finish = func(context.Context, int) (err error) {
		for _, conn := range conns {
			err = errors.Join(err, conn.Close())
		}
		return err
	}
	return w, nil
}
