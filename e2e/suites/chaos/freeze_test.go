package chaos_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/history"
)

// freezer is a control group whose processes are paused together, as container runtimes do.
type freezer struct {
	dir, control        string // control is the file that pauses the group
	frozen, thawed      string // what is written to it
	state, frozenAnswer string // the file that says whether all have stopped, and how
	keeper              io.Closer
}

// newFreezer makes an empty group of cgroup version 1 or 2. Where one version is missing it
// uses the other.
func newFreezer(version int) (*freezer, error) {
	one := freezer{dir: "/sys/fs/cgroup/freezer", control: "freezer.state", frozen: "FROZEN", thawed: "THAWED", state: "freezer.state", frozenAnswer: "FROZEN\n"}
	two := freezer{dir: "/sys/fs/cgroup/unified", control: "cgroup.freeze", frozen: "1", thawed: "0", state: "cgroup.events", frozenAnswer: "frozen 1\n"}
	pure := two
	pure.dir = "/sys/fs/cgroup"
	candidates := []freezer{one, two, pure}
	if version == 2 {
		candidates = []freezer{two, pure, one}
	}
	var problems []error
	for _, f := range candidates {
		dir, err := os.MkdirTemp(f.dir, "chaos-")
		if err == nil {
			f.dir = dir
			_, err = os.Stat(filepath.Join(dir, f.control))
			if err == nil {
				return &f, f.startCleanupProcess()
			}
			os.Remove(dir)
		}
		problems = append(problems, err)
	}
	return nil, fmt.Errorf("no freezer of cgroups: %w", errors.Join(problems...))
}

// startCleanupProcess thaws and removes the group when keeper is closed, also by the end of this process:
// the kernel cannot kill what a freezer of version 1 has paused.
func (f *freezer) startCleanupProcess() error {
	cmd := exec.Command("sh", "-c", `cat >/dev/null; echo "$2" >"$3"
		for i in $(seq 100); do find "$1" -depth -type d -exec rmdir {} + 2>/dev/null; [ -e "$1" ] || exit 0; sleep 0.1; done`,
		"guard", f.dir, f.thawed, filepath.Join(f.dir, f.control))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // an interrupt from the terminal must not reach it
	var err error
	f.keeper, err = cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	go cmd.Wait()
	return nil
}

func (f *freezer) writeFile(file, text string) error {
	return os.WriteFile(filepath.Join(f.dir, file), []byte(text), 0)
}

// freeze returns when every process of the group is paused. Version 1 can stay half frozen while a
// process starts a child, so the group is thawed and frozen again until it works.
func (f *freezer) freeze() error {
	var text []byte
	for range 60 {
		if err := f.writeFile(f.control, f.frozen); err != nil {
			return err
		}
		for range 20 {
			text, _ = os.ReadFile(filepath.Join(f.dir, f.state)) // an error is no answer
			if strings.HasSuffix(string(text), f.frozenAnswer) {
				return nil
			}
			sleep(context.Background(), 50*time.Millisecond)
		}
		if err := f.thaw(); err != nil {
			return err
		}
		sleep(context.Background(), 50*time.Millisecond)
	}
	return fmt.Errorf("%s is not frozen: %q", f.dir, text)
}

func (f *freezer) thaw() error { return f.writeFile(f.control, f.thawed) }

func (f *freezer) addProcess(pid int) error { return f.writeFile("cgroup.procs", strconv.Itoa(pid)) }

// removeProcess moves a process out of the group, unless it has ended.
func (f *freezer) removeProcess(pid int) error {
	err := os.WriteFile(filepath.Join(filepath.Dir(f.dir), "cgroup.procs"), []byte(strconv.Itoa(pid)), 0)
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

// freezeRun pauses a `forgeyard run` with its command, or the sidecar too. The command writes
// all the time.
func (w *world) freezeRun(ctx context.Context, f fault, n *node, during func(begin, heal func() error) error) error {
	g, err := newFreezer(1 + f.Target/sidecars)
	if err != nil {
		return err
	}
	defer g.keeper.Close()
	job, err := w.startJob(ctx, g, n, scopes[f.Target%len(scopes)])
	if err != nil {
		return err
	}
	defer job.Kill()
	defer g.thaw()    // also after an error: the kernel kills nothing that version 1 has frozen
	sleep(ctx, ttl/8) // it begins to write
	if f.Kind == "freeze-job" {
		err = during(g.freeze, g.thaw)
	} else {
		err = withLock(n, func() error {
			pid := n.PID()
			return during(func() error { return errors.Join(g.addProcess(pid), g.freeze()) },
				func() error { return errors.Join(g.thaw(), g.removeProcess(pid), retryStart(ctx, n.Wake)) })
		})
	}
	sleep(ctx, ttl/4) // the job goes on, if it may
	return errors.Join(err, job.Signal(syscall.SIGTERM), waitForExit(ctx, job))
}

// waitForExit waits for the end of a process for as long as its sidecar may need.
func waitForExit(ctx context.Context, p *cluster.Process) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	select {
	case <-p.Gone():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s has not ended a minute after the signal TERM:\n%s", p.Name, p.Tail())
	}
}

// writes is the command of a frozen job. It says first what it holds.
const writes = `echo "$FORGEYARD_EPOCH $FORGEYARD_LEASE"
while :; do
	for half in guarded unguarded; do
		curl -sS -o /dev/null -X PUT -d plan "$FORGEYARD_URL_TARGET/$half/x"
		sleep 0.03
	done
done`

// startJob returns when the job has its scope, or after ten seconds: it is then frozen while
// it waits.
func (w *world) startJob(ctx context.Context, g *freezer, n *node, scope string) (*cluster.Process, error) {
	out, in, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	called := w.history.At(time.Now())
	job, err := cluster.Start(cluster.Command{
		Name: "job-" + n.name,
		Dir:  w.dir,
		Path: "/bin/sh",
		Args: []string{"-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(g.dir, "cgroup.procs"), filepath.Join(w.opts.Bin, "forgeyard"), "run",
			"--socket", n.Socket, "--scope", scope, "--wait", "1m", "--patient", "--priority", "9", "--", "sh", "-c", writes},
		Prepare: func(c *exec.Cmd) { c.Stdout = in },
	})
	in.Close()
	if err != nil {
		out.Close()
		return nil, err
	}
	holds := make(chan struct{})
	go func() {
		defer out.Close()
		defer close(holds)
		line, err := bufio.NewReader(out).ReadString('\n')
		if err != nil {
			return // it has ended before it got the scope
		}
		grant := history.Grant{Scope: scope, Node: n.name, Called: called, Returned: w.history.At(time.Now())}
		if _, err := fmt.Sscan(line, &grant.Epoch, &grant.Lease); err == nil {
			w.history.Granted(grant)
		}
	}()
	limit, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	select {
	case <-holds:
	case <-limit.Done():
	}
	return job, nil
}
