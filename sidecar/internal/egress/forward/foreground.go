package forward

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/dockerapi"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// This file follows what a job runs in the foreground of a container engine. `docker run` and `docker exec`
// attach before their process starts. `docker run -d` never attaches, and `docker attach` finds its container
// running. A process in the foreground is an effect of its own, because it can outlive its connection.

const (
	// inspectInterval also keeps the connection to the engine open. Podman closes one that is idle for 10 s.
	inspectInterval = 2 * time.Second
	// startDelay is how long after the end of its client a process may still start. The request for that has
	// another connection.
	startDelay = time.Second
)

// attachReader is the caller's side of a connection to a unix socket.
type attachReader struct {
	socketConn
	link       *connection
	unfinished []byte // a POST request, as far as it has come
}

// findAttach takes data that the observer has seen. A request can come in several pieces.
func (r *attachReader) findAttach(data []byte) (_ dockerapi.Process, isAttach bool) {
	if r.unfinished != nil {
		data = append(r.unfinished, data...)
		r.unfinished = nil
	}
	process, isAttach := dockerapi.ParseAttach(data)
	if isAttach || len(data) > maxHeadBytes {
		return process, isAttach
	}
	const post = "POST /"
	mayBePost := strings.HasPrefix(post, string(data[:min(len(data), len(post))]))
	if mayBePost && r.link.observer.isInsideRequest() {
		r.unfinished = slices.Clone(data)
	}
	return process, false
}

// Read holds a request to attach back until its process is followed. If that fails, the request is not sent.
func (r *attachReader) Read(b []byte) (int, error) {
	n, err := r.socketConn.Read(b)
	process, isAttach := r.findAttach(b[:n])
	if !isAttach {
		return n, err
	}
	if err := r.link.followIfForeground(process); err != nil {
		why := "it cannot follow the container, so it has not passed on the request to attach: " + egress.Cause(err)
		r.link.f.cfg.Log.Warn("container not followed", zap.String("provider", r.link.dest.provider.Name), zap.Error(err))
		r.link.dest.tellRun(jobnet.ConnectResponse{Step: jobnet.Rejected, Target: r.link.dest.address, Text: safetext.Visible(why)})
		return 0, err
	}
	return n, err
}

// tellRun does nothing unless the caller is a confined job.
func (w destination) tellRun(response jobnet.ConnectResponse) {
	if w.job != nil {
		w.job.run.send(response)
	}
}

// dialEngine has the same rights as the connections of the caller. Its connection stays usable after the job's run
// was killed.
func (w destination) dialEngine(ctx context.Context) (net.Conn, error) {
	return w.dial(ctx, func(string, string, syscall.RawConn) error { return nil })
}

// foreground is a process that must not outlive a lease of its job.
type foreground struct {
	link    *connection // on which the job has attached
	engine  *dockerapi.Client
	process dockerapi.Process
	before  dockerapi.State // when the job attached
	life    *egress.RunningEffect

	// Only followProcess uses these.
	wasRunning bool
	isDetached bool // link has ended
	isLeft     bool // the container may still run after its effect has ended
}

// followIfForeground returns when the intent is durable. It leaves a process alone that runs already.
func (c *connection) followIfForeground(process dockerapi.Process) error {
	p := &foreground{link: c, engine: dockerapi.NewClient(c.dest.dialEngine), process: process}
	isForeground, err := p.beginEffect()
	if !isForeground {
		p.engine.Close()
		return err
	}
	c.isAttached.Store(true)
	p.tellRun(jobnet.ContainerBegins)
	c.followers.Go(p.followProcess)
	return nil
}

func (p *foreground) beginEffect() (isForeground bool, err error) {
	c := p.link
	if err := c.guard.AwaitCertainty(); err != nil {
		return false, err
	}
	p.before, err = p.engine.Inspect(c.ctx, p.process)
	if err != nil || p.before.IsGone || p.before.IsRunning {
		return false, err
	}
	name := p.before.ContainerName
	if p.process.IsExec {
		container, err := p.engine.Inspect(c.ctx, dockerapi.Process{ID: p.before.ContainerID})
		if err != nil {
			return false, err
		}
		name = container.ContainerName
	} else {
		p.process.ID = p.before.ContainerID // another container may get its name
	}
	life, refused := c.f.beginEffect(c.ctx, c.f.newCall(c.dest), p.newEffect(name))
	if refused != nil {
		return false, refused
	}
	p.life = life
	return true, nil
}

func (p *foreground) newEffect(containerName string) effect.Effect {
	w := p.link.dest
	e := effect.Effect{
		Provider:     w.provider.Name,
		Operation:    fmt.Sprintf("container %.60s (%.12s)", containerName, p.before.ContainerID),
		Safety:       effect.ManualOnly,
		Digest:       sha256.Sum256([]byte(p.process.ID)),
		UnknownCause: effect.CauseContainer,
	}
	if w.isUnlistedSocket {
		e.UnknownCause = effect.CauseConnection
	}
	if p.process.IsExec {
		e.Operation = "exec in " + e.Operation
	} else if w.mayKillWithRightsOfSidecar() {
		e.Container, e.EngineSocket = p.process.ID, w.address
	}
	return e
}

// mayKillWithRightsOfSidecar is false where the run has chosen the path, and its user may have fewer rights there.
func (w destination) mayKillWithRightsOfSidecar() bool {
	return !w.isUnlistedSocket || egress.IsHolderOrRoot(w.hold.UID, uint32(os.Geteuid()))
}

// tellRun says nothing of an exec, which the run cannot end either.
func (p *foreground) tellRun(step jobnet.ConnectStep) {
	if !p.process.IsExec {
		p.link.dest.tellRun(jobnet.ConnectResponse{Step: step, Container: p.process.ID})
	}
}

// followProcess returns when the effect has its outcome. A release waits for that.
func (p *foreground) followProcess() {
	defer p.life.Done()
	defer p.engine.Close()
	state, reason := p.awaitOutcome()
	if state == effect.Succeeded {
		// Docker neither reads nor closes a connection whose process has left input unread.
		_ = p.link.provider.CloseWrite() // it may be closed
	}
	p.life.End(state, reason, 0)
	p.life.AppendOutcome()
	if !p.isLeft {
		p.tellRun(jobnet.ContainerEnded)
	}
}

// awaitOutcome ends the process at the end of a lease, and when the sidecar stops. Its client has lost the
// connection then.
func (p *foreground) awaitOutcome() (effect.State, string) {
	f := p.link.f
	allowed, forbid := context.WithCancel(f.ending)
	defer forbid()
	guard := f.guardDeadline(allowed, p.life.Permit, forbid)
	guard.MarkSent()
	defer guard.Release()
	defer p.life.EndAtRelease(allowed, egress.Stream{
		HangUp:      forbid,
		IsAbandoned: p.link.isCallerGone,
		IsIdle:      func() bool { return true },
		Judge:       egress.JudgeAsSucceeded,
	})()

	// A call that is cancelled closes the connection, which the kill needs.
	calls, giveUp := context.WithCancel(context.Background())
	defer giveUp()
	context.AfterFunc(allowed, func() {
		_ = clock.Wait(calls, f.cfg.Clock, dockerapi.KillTimeout) // giveUp may have been called
		giveUp()
	})
	for {
		p.awaitNextCheck(allowed)
		isOverdue := allowed.Err() != nil
		now, err := p.inspectProcess(calls, isOverdue || p.isDetached)
		switch {
		case err == nil && p.hasEnded(now) && p.mayBeKilledByRun():
			return effect.Unknown, "it has ended after its run, which kills what is left"
		case err == nil && p.hasEnded(now):
			return effect.Succeeded, ""
		case err == nil && !now.IsRunning && (isOverdue || p.isDetached):
			return effect.Failed, "it was not started"
		case isOverdue:
			return p.killProcess(calls, err)
		}
	}
}

// awaitNextCheck also returns as soon as the connection of the job has ended.
func (p *foreground) awaitNextCheck(allowed context.Context) {
	detached := p.link.ctx.Done()
	if p.isDetached {
		detached = nil
	}
	timer := p.link.f.cfg.Clock.NewTimer(inspectInterval)
	defer timer.Stop()
	select {
	case <-allowed.Done():
	case <-timer.C():
	case <-detached:
		p.isDetached = true
	}
}

// inspectProcess can wait for a start that is on its way.
func (p *foreground) inspectProcess(ctx context.Context, waitsForStart bool) (dockerapi.State, error) {
	now, err := p.engine.Inspect(ctx, p.process)
	isUnstarted := err == nil && !now.IsRunning && !p.hasEnded(now)
	if isUnstarted && waitsForStart {
		_ = clock.Wait(ctx, p.link.f.cfg.Clock, startDelay) // the next call fails too
		now, err = p.engine.Inspect(ctx, p.process)
	}
	p.wasRunning = p.wasRunning || now.IsRunning
	return now, err
}

func (p *foreground) hasEnded(now dockerapi.State) bool {
	// With podman, only this tells a short exec that has succeeded from one that has not started.
	becameRemovable := now.CanRemove && !p.before.CanRemove
	wasStarted := p.wasRunning || now.Start != p.before.Start || becameRemovable
	return now.IsGone || wasStarted && !now.IsRunning
}

// mayBeKilledByRun reports whether the run of a confined job has stopped waiting for the end of the container.
func (p *foreground) mayBeKilledByRun() bool {
	job := p.link.dest.job
	return job != nil && !p.process.IsExec && job.run.ctx.Err() != nil
}

// killProcess takes the error of the last inspection, which is nil if the process runs.
func (p *foreground) killProcess(ctx context.Context, inspectErr error) (effect.State, string) {
	switch {
	case p.process.IsExec && inspectErr != nil:
		return effect.Unknown, "its command may still run, because the engine does not tell: " + egress.Cause(inspectErr)
	case p.process.IsExec:
		return effect.Unknown, "its command still ran, and the engine cannot end it. Wait for it, or restart the container"
	}
	if err := p.engine.Kill(ctx, p.process.ID); err != nil {
		p.isLeft = true
		return effect.Unknown, fmt.Sprintf("it may still run, because the kill has failed: %s. Run `docker kill %.12s`", egress.Cause(err), p.process.ID)
	}
	return effect.Unknown, "it was killed before it had finished"
}

// killInterruptedContainer kills a container that the previous process has followed. The run of its job does
// that too, unless it has died as well. This needs the rights of the sidecar. The outcome stays unknown.
func (f *Forwarder) killInterruptedContainer(e effect.Effect) {
	engine := destination{network: "unix", address: e.EngineSocket}
	if _, err := dockerapi.KillIfRunning(f.ending, engine.dialEngine, e.Container); err != nil {
		f.cfg.Log.Warn("a container of a job may still run after the restart; check it with `docker ps`",
			zap.Stringer("scope", e.Scope), zap.String("node", f.cfg.Node), zap.String("container", e.Container), zap.Error(err))
	}
}
