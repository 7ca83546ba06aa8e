package kernel_test

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/mutants"
)

// The work of one turn.
const (
	writesOfTurn    = 500
	megabytesOfTurn = 32
)

// variant is one sidecar of the guest, and its rate in each round.
type variant struct {
	node      string
	writes    []float64 // a second
	megabytes []float64 // a second
}

// BenchmarkWitness measures a confined job in a guest, through three sidecars in turn. An iteration is a round in
// which each has one turn, so give it their number, as in -benchtime=20x.
func BenchmarkWitness(b *testing.B) {
	without := &variant{node: "no-witness"}
	variants := []*variant{without, {node: "witness"}, {node: "slow-witness"}}
	tm := startTeam(b, nil)
	for _, v := range variants {
		tm.addNode(v.node, cluster.InstalledSession())
	}
	tm.image.copyFile(buildSlowSidecar(b), "/usr/bin/slow-sidecar")
	tm.boot()
	tm.guest.mustRun("start_sidecar_without_clock no-witness")
	tm.guest.mustRun("start_sidecar witness")
	tm.guest.mustRun("start_sidecar slow-witness slow-sidecar")
	m := startMeter(tm)
	for _, v := range variants {
		m.takeTurn(&variant{node: v.node}) // QEMU translates code when it first runs
	}

	for b.Loop() {
		for _, i := range rand.Perm(len(variants)) {
			m.takeTurn(variants[i])
		}
	}

	// A witness that has given up would cost nothing.
	tm.requireWitness("no-witness", "none")
	tm.requireWitness("witness", "working")
	tm.requireWitness("slow-witness", "working")
	for _, v := range variants {
		b.Logf("%-12s writes a second: %s; upload in MB/s: %s",
			v.node, summarize(v.writes, without.writes), summarize(v.megabytes, without.megabytes))
	}
}

// buildSlowSidecar builds one whose readings of the hardware clock keep the processor busy for 0.2 ms.
func buildSlowSidecar(b *testing.B) (path string) {
	const reading = "seconds, err := w.hardware()"
	slowed := mutants.Guard{
		Name: "a quick reading",
		File: "sidecar/internal/witness/witness.go",
		Old:  reading,
		New:  "began := time.Now(); " + reading + "; for time.Since(began) < 200*time.Microsecond {}",
	}
	root, err := filepath.Abs("../../..")
	require.NoError(b, err)
	overlay, err := slowed.Overlay(root, b.TempDir())
	require.NoError(b, err)
	path = filepath.Join(b.TempDir(), "sidecar")
	build := exec.CommandContext(b.Context(), "go", "build", "-overlay", overlay, "-o", path, "./sidecar/cmd/forgeyard-sidecar")
	build.Dir = root
	out, err := build.CombinedOutput()
	require.NoError(b, err, "%s", out)
	return path
}

// meter has the servers of testdata/measure.sh. Each reports how long it has served a connection.
type meter struct {
	*team
	linePort, uploadPort int
	writesTook           chan time.Duration
	uploadTook           chan time.Duration
}

func startMeter(tm *team) *meter {
	m := &meter{team: tm, writesTook: make(chan time.Duration, 1), uploadTook: make(chan time.Duration, 1)}
	m.linePort = serveTCP(tm.t, func(conn net.Conn) {
		began := time.Now()
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			fmt.Fprintln(conn)
		}
		m.writesTook <- time.Since(began)
	})
	m.uploadPort = serveTCP(tm.t, func(conn net.Conn) {
		began := time.Now()
		_, err := io.CopyN(io.Discard, conn, megabytesOfTurn*1e6)
		m.uploadTook <- time.Since(began)
		if err == nil { // otherwise the job fails
			fmt.Fprintln(conn)
		}
	})
	return m
}

func (m *meter) takeTurn(v *variant) {
	m.guest.mustRun("start_job %s measure --confine -- bash /test/measure.sh %s %d %d %d %d",
		v.node, hostAddress, m.linePort, writesOfTurn, m.uploadPort, megabytesOfTurn)
	m.guest.mustRun("await_job measure")
	v.writes = append(v.writes, writesOfTurn/(<-m.writesTook).Seconds())
	v.megabytes = append(v.megabytes, megabytesOfTurn/(<-m.uploadTook).Seconds())
}

// summarize returns the median of the rates, and the median and the quartiles of their ratios within each round.
func summarize(rates, baseline []float64) string {
	var ratios []float64
	for round, rate := range rates {
		ratios = append(ratios, rate/baseline[round])
	}
	return fmt.Sprintf("%.1f, ratio %.2f (%.2f to %.2f)",
		quantile(rates, 0.5), quantile(ratios, 0.5), quantile(ratios, 0.25), quantile(ratios, 0.75))
}

func quantile(values []float64, share float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return sorted[int(share*float64(len(sorted)))]
}
