package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/e2e/measure"
)

// startProfiles starts CPU profiles for a turn of the product, if the flags ask for them. stop blocks until
// they are written. Their names look like pairs-16-free.sidecar.7-0.pprof, where 7 counts the turns and 0
// the sidecars. `go tool pprof` adds up the files that it is given.
func (l *lab) startProfiles(ctx context.Context, turn string, meters []meter) (stop func() error, err error) {
	if l.profiles == "" || !slices.ContainsFunc(meters, func(m meter) bool { return len(m.ops) > 0 }) {
		return func() error { return nil }, nil
	}
	if err := os.MkdirAll(l.profiles, 0o755); err != nil {
		return nil, err
	}
	path := func(role string, i int) string {
		return filepath.Join(l.profiles, fmt.Sprintf("%s.%s.%d-%d.pprof", strings.ReplaceAll(turn, "/", "-"), role, l.turns, i))
	}
	own, err := os.Create(path("client", 0))
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(own); err != nil {
		return nil, errors.Join(err, own.Close())
	}
	var fetches errgroup.Group
	for _, m := range meters {
		for i, ops := range m.ops {
			fetches.Go(func() error { return measure.Profile(ctx, ops, l.turnLength(), path(m.name, i)) })
		}
	}
	return func() error {
		pprof.StopCPUProfile()
		return errors.Join(own.Close(), fetches.Wait())
	}, nil
}
