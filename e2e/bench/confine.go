package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/measure"
)

// confineStack is the authority of the product with one more sidecar, and the servers that its jobs reach.
type confineStack struct {
	*product
	sshd *sshServer
	echo *net.TCPAddr
}

func startConfining(ctx context.Context, l *lab) (*confineStack, error) {
	p, err := l.productWithoutSidecars()
	if err != nil {
		return nil, err
	}
	c := &confineStack{product: p}
	c.sshd, err = startSSHServer(ctx, l)
	if err != nil {
		return nil, err
	}
	c.echo, err = startEchoServer(l)
	if err != nil {
		return nil, err
	}
	target, _ := l.provider() // the product has started it
	return c, c.addSidecar(ctx, l, l.sidecarConfig("node-confine", target,
		cluster.Provider{Name: "ssh", URL: "tcp://" + c.sshd.address},
		cluster.Provider{Name: "echo", URL: "tcp://" + c.echo.String()},
		// No job connects to it. With a provider on another machine, each run also sets up its gateway.
		cluster.Provider{Name: "remote", URL: "tcp://deploy.invalid:22"},
	))
}

func startEchoServer(l *lab) (*net.TCPAddr, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	l.atClose(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				io.Copy(conn, conn) // the client notices a failure
			}()
		}
	}()
	return listener.Addr().(*net.TCPAddr), nil
}

// job is what a turn knows about the job that it measures.
type job struct {
	*confineStack
	lab      *lab
	scope    string
	confined bool
}

// jobWork prepares a turn, with or without --confine.
type jobWork func(context.Context, job) (*work, error)

func (f jobWork) prepare(confined bool) func(context.Context, *lab, row) (*work, error) {
	return func(ctx context.Context, l *lab, r row) (*work, error) {
		c, err := l.confining()
		if err != nil {
			return nil, err
		}
		return f(ctx, job{confineStack: c, lab: l, scope: defaultScopes + l.lockName(r, 0), confined: confined})
	}
}

// runLine returns the command line of `forgeyard run`, without the command.
func (j job) runLine() []string {
	line := []string{filepath.Join(j.lab.bin, "forgeyard"), "run", "--socket", j.sidecars[0].Socket, "--scope", j.scope}
	if j.confined {
		line = append(line, "--confine")
	}
	return append(line, "--")
}

func runTrue(_ context.Context, j job) (*work, error) {
	line := j.runLine()
	w := commandWork(j.meters(), line[0], line[1:]...)
	w.finish = func(ctx context.Context, _ int) error { return j.awaitNoHolds(ctx) }
	return w, nil
}

func openConnections(ctx context.Context, j job) (*work, error) {
	sh, w, err := j.startShell(ctx)
	if err != nil {
		return nil, err
	}
	// These are builtins of bash, so no process is started.
	exchange := fmt.Sprintf("{ echo ping >&3 && read -r -u 3; } 3<>/dev/tcp/%s/%d", j.echo.IP, j.echo.Port)
	w.do = timeOperation(func(context.Context, int) error { return sh.run(exchange) })
	return w, nil
}

// copyFile sends a file with scp. The warm-up sends an empty one.
func copyFile(size int64) jobWork {
	return func(ctx context.Context, j job) (*work, error) {
		sh, w, err := j.startShell(ctx)
		if err != nil {
			return nil, err
		}
		w.slow = true
		w.meters = append(w.meters, newProcessMeter("sshd", j.sshd.PID()))
		w.warm = func(context.Context, int) (time.Duration, error) { return j.timeCopy(sh, 0) }
		w.do = func(context.Context, int) (time.Duration, error) { return j.timeCopy(sh, size) }
		return w, nil
	}
}

// timeCopy fails unless the whole file arrives. The source is sparse, so that no disk is read.
func (j job) timeCopy(sh *shell, size int64) (time.Duration, error) {
	source, target := filepath.Join(j.lab.dir, "source"), filepath.Join(j.lab.dir, "copy")
	if err := errors.Join(os.WriteFile(source, nil, 0o600), os.Truncate(source, size)); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := sh.run(fmt.Sprintf("scp -F '%s' '%s' 'target:%s'", j.sshd.clientConfig, source, target)); err != nil {
		return 0, err
	}
	elapsed := time.Since(began)
	copied, err := os.Stat(target)
	if err != nil {
		return 0, err
	}
	if copied.Size() != size {
		return 0, fmt.Errorf("scp has copied %d of %d bytes", copied.Size(), size)
	}
	return elapsed, os.Remove(target)
}

// startShell starts a confined run around a shell, or a shell without Forgeyard. The work lacks its operation.
func (j job) startShell(ctx context.Context) (*shell, *work, error) {
	var wrapper []string
	if j.confined {
		wrapper = j.runLine()
	}
	sh, err := startShell(ctx, j.lab.dir, wrapper)
	if err != nil {
		return nil, nil, err
	}
	w := &work{meters: []meter{newProcessMeter("command", sh.pid)}}
	w.finish = func(ctx context.Context, _ int) error { return errors.Join(sh.close(), j.awaitNoHolds(ctx)) }
	if !j.confined {
		return sh, w, nil
	}
	run, sidecar := sh.cmd.Process.Pid, j.sidecars[0].PID()
	w.meters = append(w.meters, meter{name: "run", read: func() (time.Duration, error) { return measure.ProcessorTime(run) }})
	w.meters = append(w.meters, j.meters()...)
	w.peaks = func() ([]peak, error) {
		ofSidecar, sidecarErr := sumPeakMemory(sidecar, 0)
		ofRun, runErr := sumPeakMemory(run, sh.pid)
		return []peak{{"sidecar", ofSidecar}, {"run and its supervisors", ofRun}}, errors.Join(sidecarErr, runErr)
	}
	return sh, w, measure.ResetPeakMemory(sidecar)
}

// sumPeakMemory adds the peaks of a process and its descendants. It leaves out the tree below except.
func sumPeakMemory(pid, except int) (bytes float64, err error) {
	if pid == except {
		return 0, nil
	}
	own, err := measure.MemoryOf(pid)
	if err != nil {
		return 0, err
	}
	bytes = own.Peak
	for _, child := range measure.Children(pid) {
		ofChild, err := sumPeakMemory(child, except)
		if err != nil {
			return 0, err
		}
		bytes += ofChild
	}
	return bytes, nil
}
