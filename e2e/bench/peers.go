package main

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"os"
	"path/filepath"

	"github.com/gomodule/redigo/redis"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// etcdTTL is the time to live of a lease in seconds, as that of a sidecar's session.
const etcdTTL = 15

// etcd is one server with its defaults: fsync, and no TLS.
type etcd struct {
	*server
	clients []*clientv3.Client
}

// besideThisProgram returns the path of a program that `make bench` has built with this one.
func besideThisProgram(name string) string {
	self, _ := os.Executable() // without it, the name is looked up in PATH
	return filepath.Join(filepath.Dir(self), name)
}

func startEtcd(ctx context.Context, l *lab) (*etcd, error) {
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	members, err := freeAddress()
	if err != nil {
		return nil, err
	}
	program := besideThisProgram("etcd")
	s, err := l.startServer(ctx, address, program, "--data-dir", filepath.Join(l.dir, "etcd"), "--log-level", "error",
		"--listen-client-urls", "http://"+address, "--advertise-client-urls", "http://"+address,
		"--listen-peer-urls", "http://"+members, "--initial-advertise-peer-urls", "http://"+members, "--initial-cluster", "default=http://"+members)
	if err != nil {
		return nil, err
	}
	l.noteVersion("etcd", program, "--version")
	return dialEtcd(ctx, l, s)
}

// dialEtcd blocks until the first client has got a response.
func dialEtcd(ctx context.Context, l *lab, s *server) (*etcd, error) {
	e := &etcd{server: s}
	for range nodes {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{s.address}, Logger: zap.NewNop()})
		if err != nil {
			return nil, err
		}
		l.atClose(func() { c.Close() })
		e.clients = append(e.clients, c)
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	return e, retryUntilSuccess(ctx, func() error {
		_, err := e.clients[0].Get(ctx, "ready")
		return err
	})
}

// etcdLocks locks and unlocks a concurrency.Mutex. Each caller needs a session of its own,
// and opens it before the turn, as a controller does.
func etcdLocks(ctx context.Context, l *lab, r row) (*work, error) {
	e, err := l.etcdFor(r)
	if err != nil {
		return nil, err
	}
	sessions, mutexes := make([]*concurrency.Session, r.callers), make([]*concurrency.Mutex, r.callers)
	for caller := range r.callers {
		sessions[caller], err = concurrency.NewSession(e.clients[caller%nodes], concurrency.WithTTL(etcdTTL), concurrency.WithContext(ctx))
		if err != nil {
			return nil, err
		}
		mutexes[caller] = concurrency.NewMutex(sessions[caller], "/"+l.lockName(r, caller))
	}
	w := lockWork(r, func(ctx context.Context, caller int) (uint64, func(context.Context) error, error) {
		m := mutexes[caller]
		if r.usesNewLocks() {
			m = concurrency.NewMutex(sessions[caller], "/"+l.newLockName())
		}
		if err := m.Lock(ctx); err != nil {
			return 0, nil, err
		}
		return uint64(m.Header().Revision), m.Unlock, nil
	}, newProcessMeter("etcd", e.PID()))
	w.finish = func(context.Context, int) (err error) {
		for _, s := range sessions {
			err = errors.Join(err, s.Close())
		}
		return err
	}
	return w, nil
}

// etcdJobs opens and closes a session for each lock, as a job and `etcdctl lock` do. The connection stays open.
func etcdJobs(turn context.Context, l *lab, r row) (*work, error) {
	e, err := l.etcdFor(r)
	if err != nil {
		return nil, err
	}
	lock := func(ctx context.Context, caller int) (uint64, func(context.Context) error, error) {
		session, err := concurrency.NewSession(e.clients[caller%nodes], concurrency.WithTTL(etcdTTL), concurrency.WithContext(turn))
		if err != nil {
			return 0, nil, err
		}
		m := concurrency.NewMutex(session, "/"+l.newLockName())
		err = m.Lock(ctx)
		if err != nil {
			return 0, nil, err
		}
		unlock := func(ctx context.Context) error { return errors.Join(m.Unlock(ctx), session.Close()) }
		return uint64(m.Header().Revision), unlock, nil
	}
	return lockWork(r, lock, newProcessMeter("etcd", e.PID())), nil
}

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
