package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"
)

func forgeyardRun(_ context.Context, l *lab, r row) (*work, error) {
	p, err := l.productFor(r)
	if err != nil {
		return nil, err
	}
	w := commandWork(p.meters(), filepath.Join(l.bin, "forgeyard"), "run", "--socket", p.sidecars[0].Socket, "--scope", defaultScopes+l.lockName(r, 0), "--")
	w.finish = func(ctx context.Context, _ int) error { return p.awaitNoHolds(ctx) }
	return w, nil
}

func etcdctlLock(_ context.Context, l *lab, r row) (*work, error) {
	e, err := l.etcdFor(r)
	if err != nil {
		return nil, err
	}
	return commandWork([]meter{newProcessMeter("etcd", e.PID())}, besideThisProgram("etcdctl"), "--endpoints", e.address, "lock", l.lockName(r, 0)), nil
}

// commandWork starts a program whose last argument is the command `true`. Its meter includes the
// processes that the program has waited for. The warm-up checks that the program runs its command.
func commandWork(meters []meter, program string, args ...string) *work {
	var used atomic.Int64
	run := func(ctx context.Context, want string, command ...string) error {
		cmd := exec.CommandContext(ctx, program, append(args[:len(args):len(args)], command...)...)
		out, err := cmd.CombinedOutput()
		if err != nil || string(out) != want {
			return fmt.Errorf("%s printed %q (error: %v)", cmd, out, err)
		}
		used.Add(int64(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()))
		return nil
	}
	own := meter{name: "command", read: func() (time.Duration, error) { return time.Duration(used.Load()), nil }}
	return &work{
		meters: append([]meter{own}, meters...),
		do:     timeOperation(func(ctx context.Context, _ int) error { return run(ctx, "", "true") }),
		warm:   timeOperation(func(ctx context.Context, _ int) error { return run(ctx, "held\n", "echo", "held") }),
	}
}
