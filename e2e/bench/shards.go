package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/e2e/shards"
)

// compareControllers runs the faults on both systems in each round, and prints the figures of all rounds.
func compareControllers(ctx context.Context, l *lab) error {
	load := loadAverage()
	guide, err := shards.BuildGuide(ctx, l.dir)
	if err != nil {
		return err
	}
	e, err := l.etcd()
	if err != nil {
		return err
	}
	peer := etcdSystem{address: e.address, dir: l.dir}
	var ours, theirs []shards.Result
	for round := range l.rounds {
		r, err := runGuideFaults(ctx, l, guide, round)
		if err != nil {
			return err
		}
		ours = append(ours, r)
		r, err = runControllerFaults(ctx, "etcd", peer)
		if err != nil {
			return err
		}
		theirs = append(theirs, r)
	}
	fmt.Printf("Store %s. %s, %s. Load average %.1f at the start.\n\n", l.store, describeMachine(), strings.Join(l.versions, ", "), load)
	printTakeovers(ours, theirs)
	return nil
}

// runGuideFaults starts an authority and sidecars for this round alone.
func runGuideFaults(ctx context.Context, l *lab, guide shards.Guide, round int) (shards.Result, error) {
	rules, _ := guide.Policy["rules"].([]any) // without them, no replica gets its shards back
	p, err := stack{name: fmt.Sprint("shards-", round), bin: l.bin, store: l.store, rules: rules}.startAuthority(ctx, l)
	if err != nil {
		return shards.Result{}, err
	}
	defer p.authority.Kill()
	system := &shards.Forgeyard{Options: p.options, Authority: p.authority, Program: guide.Program}
	defer system.Close()
	return runControllerFaults(ctx, "Forgeyard", system)
}

func runControllerFaults(ctx context.Context, name string, system shards.System) (shards.Result, error) {
	c, err := shards.Start(ctx, system)
	if err != nil {
		return shards.Result{}, fmt.Errorf("%s: %w", name, err)
	}
	defer c.Close()
	r, err := c.RunFaults(ctx)
	if err != nil {
		return r, fmt.Errorf("%s: %w", name, err)
	}
	log.Printf("%s: %+v", name, r)
	return r, nil
}

func printTakeovers(ours, theirs []shards.Result) {
	var lines [][]string
	addLine := func(name string, format func(shards.Result) string) {
		lines = append(lines, []string{name, formatRounds(ours, format), formatRounds(theirs, format)})
	}
	seconds := func(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
	addLine("stopped", func(r shards.Result) string { return seconds(r.Stopped) })
	addLine("killed", func(r shards.Result) string { return seconds(r.Killed) })
	addLine("frozen", func(r shards.Result) string { return seconds(r.Frozen) })
	addLine("dead machine", func(r shards.Result) string { return seconds(r.DeadMachine) })
	addLine("stale writes", func(r shards.Result) string { return strconv.Itoa(r.StaleWrites) })
	addLine("shards after the restarts", func(r shards.Result) string { return fmt.Sprint(r.Shards) })
	measure.Table(os.Stdout, []string{"each round", "Forgeyard", "etcd"}, lines)
}

func formatRounds(rounds []shards.Result, format func(shards.Result) string) string {
	var cells []string
	for _, r := range rounds {
		cells = append(cells, format(r))
	}
	return strings.Join(cells, ", ")
}

// etcdSystem runs the program etcdcontroller, which needs nothing else on its machine.
type etcdSystem struct {
	address string
	dir     string
}

func (e etcdSystem) StartReplica(_ context.Context, replica int, providerURL string) (*cluster.Process, error) {
	return cluster.Start(cluster.Command{
		Name: fmt.Sprint("etcdcontroller-", replica),
		Path: besideThisProgram("etcdcontroller"),
		Args: []string{"-etcd", e.address, "-plans", providerURL, "-shards", strconv.Itoa(shards.Count), "-ttl", strconv.Itoa(etcdTTL)},
		Dir:  e.dir,
	})
}

func (etcdSystem) KillMachine(int) error { return nil }

func (etcdSystem) Rebalances() bool { return false }
