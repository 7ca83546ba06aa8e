package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// shutdownTimeout is how long a runner that got SIGTERM waits for its job.
const shutdownTimeout = 30 * time.Second

// options are the configuration of the runner, and what the server knows of the job.
type options struct {
	executor   string
	shell      string
	user       string
	volume     string
	jobID      string
	timeout    time.Duration
	gap        time.Duration
	podGrace   time.Duration
	once       bool
	legacyEval bool
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("gitlab-runner: ")
	if err := run(parseOptions()); err != nil {
		log.Fatal(err)
	}
}

func parseOptions() options {
	var o options
	flag.StringVar(&o.executor, "executor", "shell", "shell, docker or kubernetes")
	flag.StringVar(&o.shell, "shell", "bash", "the shell of the shell executor: bash or sh")
	flag.StringVar(&o.user, "user", "", "the user of the job. The shell executor starts it with su, as GitLab's packages do")
	flag.StringVar(&o.volume, "volume", "", "a folder that each container mounts, as SOURCE:TARGET")
	flag.StringVar(&o.jobID, "id", fmt.Sprint(os.Getpid()), "the id of the job and of its pipeline")
	flag.DurationVar(&o.timeout, "timeout", time.Hour, "the timeout of the job")
	flag.DurationVar(&o.gap, "gap", 0, "how long after_script takes to start")
	flag.DurationVar(&o.podGrace, "pod-grace", 30*time.Second, "how long a pod lives after its job")
	flag.BoolVar(&o.once, "once", false, "exit after the job")
	flag.BoolVar(&o.legacyEval, "legacy-eval", false, "run the commands in a pipeline, as with FF_USE_LEGACY_BASH_EVAL")
	flag.Parse()
	return o
}

func run(o options) error {
	job, err := loadJob(".gitlab-ci.yml", "deploy")
	if err != nil {
		return err
	}
	b, err := newBuild(job, o)
	if err != nil {
		return err
	}
	signals := make(chan os.Signal, 4)
	// A job gets the default for each signal that is handled here, also if this process was started with "&".
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGINT)

	jobCtx, drop := context.WithTimeout(context.Background(), o.timeout)
	defer drop()
	scriptCtx, cancel := context.WithCancelCause(jobCtx)
	defer cancel(nil)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		log.Printf("the job has ended: %s", b.run(jobCtx, scriptCtx))
		b.executor.cleanUp()
	}()

	var exit <-chan struct{}
	if o.once {
		exit = ended
	}
	for {
		select {
		case <-exit:
			return nil
		case s := <-signals:
			switch s {
			case syscall.SIGUSR1:
				cancel(errCancelled)
			case syscall.SIGUSR2:
				drop()
			case syscall.SIGQUIT:
				exit = ended
			case syscall.SIGTERM, syscall.SIGINT:
				drop()
				awaitClosed(ended, shutdownTimeout)
				return nil
			}
		}
	}
}

// awaitClosed reports whether the channel was closed before the timeout.
func awaitClosed(c <-chan struct{}, timeout time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(timeout):
		return false
	}
}
