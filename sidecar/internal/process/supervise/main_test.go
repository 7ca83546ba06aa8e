package supervise_test

import (
	"bufio"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"

	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// A supervisor reaps every child of its process, so each test runs one in a
// process of its own: this binary again, told by the environment.
const (
	asSupervisor = "FORGEYARD_TEST_SUPERVISOR" // its value is the way
	asStubborn   = "FORGEYARD_TEST_STUBBORN"   // its value is the name to say
)

// The ways of keeping a command together.
const (
	byCgroup    = "cgroup"
	bySubreaper = "subreaper"
	// A cgroup is wanted, and cannot be made.
	bySubreaperAfterAll = "subreaper-after-all"
	// It is an inner supervisor that gets TERM before it starts the command.
	toldEarly = "told-early"
)

// asWatcher is the first argument of a supervisor's watcher.
const asWatcher = "watch"

func TestMain(m *testing.M) {
	if name := os.Getenv(asStubborn); name != "" {
		stubborn(name)
	}
	if os.Getenv(asVforkParent) != "" {
		waitInVfork()
	}
	if way := os.Getenv(asSupervisor); way != "" {
		os.Exit(supervisor(way, os.Args[1:]))
	}
	if os.Getenv(asForegroundProbe) != "" {
		os.Exit(printForeground())
	}
	os.Exit(m.Run())
}

// supervisor runs its arguments and does what it is told on standard input,
// one word a line. It says what happened on standard output. It ends with the
// command's code.
func supervisor(way string, args []string) int {
	if args[0] == asWatcher {
		return complain(supervise.Watch(args[1]))
	}
	s := supervise.Spec{Args: args, Env: os.Environ(), Files: []*os.File{null(), os.Stdout, os.Stderr}}
	if way == toldEarly {
		code, err := supervise.InnerAfter(os.Getppid(), s, syscall.SIGTERM)
		return code + complain(err)
	}
	if way != bySubreaper {
		s.Watcher = watcher()
	}
	var helpers []int
	s.ListHelpers = func() []int { return helpers }
	g, err := supervise.Start(s)
	if err != nil {
		return complain(err)
	}
	if _, err := g.Cgroup(); (err == nil) != (way == byCgroup) {
		return complain(fmt.Errorf("wanted %s: %w", way, err))
	}
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		switch in.Text() {
		case "forward-term":
			g.Forward(syscall.SIGTERM)
		case "term":
			g.Signal(syscall.SIGTERM)
		case "terminate":
			g.Terminate()
			fmt.Println("told")
		case "start-helper": // it waits for a line in the file that the command has as its last argument
			const script = `echo helping; read -r _ <"$0"; echo helped`
			pid, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", script, args[len(args)-1]}, &syscall.ProcAttr{Files: []uintptr{0, 1, 2}})
			complain(err)
			helpers = append(helpers, pid)
		case "stop":
			g.Signal(syscall.SIGSTOP)
		case "freeze":
			g.Freeze()
		case "is-frozen":
			fmt.Println(g.IsFrozen())
		case "kill":
			g.Kill()
			fmt.Println("killed")
		case "await-exit":
			<-g.Exited()
			fmt.Println("exited", g.Code())
		case "await-done":
			<-g.Done()
			fmt.Println("done")
		}
	}
	return 0
}

func complain(err error) int {
	if err == nil {
		return 0
	}
	fmt.Fprintln(os.Stderr, err)
	return 127
}

// watcher runs this program again, whatever the command is.
func watcher() []string {
	self, err := os.Executable()
	if err != nil {
		panic(err)
	}
	return []string{self, asWatcher}
}

// stubborn says its name and pid, hears TERM and goes on.
func stubborn(name string) {
	if os.Geteuid() == 0 && os.Getuid() != 0 { // as sudo does it
		if err := syscall.Setreuid(0, 0); err != nil {
			panic(err)
		}
	}
	heard := make(chan os.Signal, 1)
	signal.Notify(heard, syscall.SIGTERM)
	fmt.Println(name, os.Getpid())
	for range heard {
		fmt.Println(name, "heard TERM")
	}
}

func null() *os.File {
	f, err := os.Open(os.DevNull)
	if err != nil {
		panic(err)
	}
	return f
}
