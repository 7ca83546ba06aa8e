package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

const (
	longScope  = "acme/environment:production-eu-central-1-payments-and-checkout"
	longLink   = "https://ci.example.com/acme/payments-and-checkout/actions/runs/12345678901/attempts/2"
	longEpoch  = 101038<<40 + 15
	longReason = "the job was cancelled during POST /rollouts at the provider plans, so that work may still be running, " +
		"and two more effects have an unknown outcome, which an operator has to check"
)

// longTexts has the values of the fields with these names. Other texts are a name of a usual length.
func longTexts() map[protoreflect.Name]string {
	texts := map[protoreflect.Name]string{
		"link": longLink, "by": "ada", "kind": "run", "state": "ended", "next_page_token": "", "severity": "ok",
		"id": "01JF8Z6M000000000000000001", "lease": "01JF8Z6M000000000000000001", "request": "01JF8Z6M000000000000000002",
	}
	for _, name := range []protoreflect.Name{"scope", "scopes", "on", "pattern"} {
		texts[name] = longScope
	}
	for _, name := range []protoreflect.Name{"reason", "detail", "why", "parked", "summary", "end_detail", "seen", "advice"} {
		texts[name] = longReason
	}
	return texts
}

// fillMessage sets every field of m. A list gets one element.
func fillMessage(m protoreflect.Message, depth int) {
	const maxDepth = 4
	switch m.Descriptor().Name() {
	case "Timestamp":
		proto.Merge(m.Interface(), at(4))
		return
	case "Duration":
		proto.Merge(m.Interface(), durationpb.New(90*time.Minute))
		return
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		switch {
		case f.IsMap() || f.Message() != nil && depth == maxDepth:
		case f.Name() == "abilities":
			for _, name := range compat.List() {
				m.Mutable(f).List().Append(protoreflect.ValueOfString(name))
			}
		case f.IsList() && f.Message() != nil:
			fillMessage(m.Mutable(f).List().AppendMutable().Message(), depth+1)
		case f.Message() != nil:
			fillMessage(m.Mutable(f).Message(), depth+1)
		case f.IsList():
			m.Mutable(f).List().Append(longValue(f))
		default:
			m.Set(f, longValue(f))
		}
	}
}

func longValue(f protoreflect.FieldDescriptor) protoreflect.Value {
	text, isListed := longTexts()[f.Name()]
	if !isListed {
		text = "runner-eu-central-17"
	}
	values := map[protoreflect.Kind]any{
		protoreflect.StringKind: text, protoreflect.BoolKind: false, protoreflect.BytesKind: []byte{}, protoreflect.DoubleKind: 1.0,
		protoreflect.Int32Kind: int32(1), protoreflect.Uint32Kind: uint32(1), protoreflect.Int64Kind: int64(0), protoreflect.Uint64Kind: uint64(longEpoch),
	}
	return protoreflect.ValueOf(values[f.Kind()])
}

// serveLongValues responds to every call of every service with a message that fillMessage has filled.
func serveLongValues(t *testing.T) string {
	t.Helper()
	respond := func(_ any, stream grpc.ServerStream) error {
		path, _ := grpc.MethodFromServerStream(stream)
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(path[1:], "/", ".")))
		if err != nil {
			return err
		}
		response := dynamicpb.NewMessage(found.(protoreflect.MethodDescriptor).Output())
		fillMessage(response, 0)
		return stream.SendMsg(response)
	}
	return serveOverTLS(t, grpc.UnknownServiceHandler(respond), func(*grpc.Server) {})
}

// readScreen runs the program on a terminal of this width, and returns the lines of both of its outputs.
func readScreen(t *testing.T, width int, args ...string) []string {
	t.Helper()
	exectest.SkipIfShort(t)
	user, side := terminal(t)
	require.NoError(t, unix.IoctlSetWinsize(int(side.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: uint16(width)}))
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(self, args...)
	cmd.Env = append(os.Environ(), asProgram+"=1", "TZ=UTC", "XDG_STATE_HOME="+t.TempDir(), "FORGEYARD_CONFIG=")
	cmd.Stdout = side
	cmd.Stderr = side
	require.NoError(t, cmd.Start())
	require.NoError(t, side.Close())
	text, _ := io.ReadAll(user) // it ends with EIO when the program has exited
	_ = cmd.Wait()              // a refusal has a table too
	return strings.Split(strings.TrimRight(string(text), "\r\n"), "\r\n")
}

// listTableCommands returns a command line for each table.
func listTableCommands(t *testing.T) []string {
	t.Helper()
	var lines []string
	config := serveLongValues(t)
	for _, line := range []string{
		"status", "doctor", "leases", "leases --wide", "scopes", "devices", "waiters", "blocked", "effects", "idempotency", "reservations",
		"nodes", "nodes --health", "token list", "audit *", "audit verify", "sites", "domains", "domains overlap acme/*",
		"explain " + longScope, "evidence " + longScope, "preview " + longScope, "reopen " + longScope + " --seen checked",
		"reopen " + longScope + " --outcome failed --seen checked",
	} {
		lines = append(lines, line+" --config "+config)
	}
	lines = append(lines, "explain "+prod+" --config "+serveService(t, freeWithHistory{}))
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, fleet))
	job := []string{"--by", "ada", "--link", longLink, "--scope", longScope}
	holder := startRun(t, s.Socket, job, "sh", "-c", "echo started; exec sleep 1000")
	holder.hear(holder.lines)
	waiter := startRun(t, s.Socket, []string{"--scope", fleet, "--wait", "10m"}, "true")
	waiter.hear(waiter.errs)
	return append(lines, "sidecar status --socket "+s.Socket)
}

// isTableLine reports whether a line is a row, or stands below one. Other lines are sentences and commands.
func isTableLine(line string) bool {
	hasColumns := strings.Contains(strings.TrimSpace(line), "  ")
	isCommand := strings.HasPrefix(strings.TrimSpace(line), "$ ")
	return hasColumns || strings.HasPrefix(line, "    ") && !isCommand && !strings.Contains(line, longReason)
}

func TestTables_FitTheTerminal(t *testing.T) {
	t.Parallel()
	commands := listTableCommands(t)
	for _, width := range []int{100, 160} {
		for _, command := range commands {
			screen := readScreen(t, width, strings.Fields(command)...)
			shown := fmt.Sprintf("%s at %d columns:\n%s", command, width, strings.Join(screen, "\n"))
			require.True(t, slices.ContainsFunc(screen, isTableLine), shown)
			require.NotContains(t, shown, fmt.Sprint("epoch ", longEpoch))
			require.NotContains(t, shown, "·")
			for _, line := range screen {
				if isTableLine(line) {
					require.LessOrEqual(t, utf8.RuneCountInString(line), width, shown)
				}
			}
		}
	}
}

// Each list of titles in the source must be the header of a table that one of the commands prints.
func TestTables_NoneIsLeftOut(t *testing.T) {
	t.Parallel()
	const widerThanAnyTable = 5000
	var headers [][]string
	for _, command := range listTableCommands(t) {
		for _, line := range readScreen(t, widerThanAnyTable, strings.Fields(command)...) {
			headers = append(headers, regexp.MustCompile(`  +`).Split(line, -1))
		}
	}
	var files []string
	for _, folder := range []string{"cli", "cli/*", "convert"} {
		found, err := filepath.Glob("../../internal/" + folder + "/*.go")
		require.NoError(t, err)
		require.NotEmpty(t, found)
		files = append(files, found...)
	}
	for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		require.True(t, file == "../../internal/cli/show/grid.go" || !strings.Contains(string(source), "text/tabwriter"), "%s bypasses show.Grid", file)
		if file == "../../internal/cli/operator/explain.go" { // only a pipe gets its tables
			continue
		}
		for _, list := range regexp.MustCompile(`("[A-Z][A-Z ]+", )+"[A-Z][A-Z ]+"`).FindAllString(string(source), -1) {
			titles := strings.Split(strings.Trim(list, `"`), `", "`)
			hasAll := func(header []string) bool {
				return !slices.ContainsFunc(titles, func(title string) bool { return !slices.Contains(header, title) })
			}
			require.True(t, slices.ContainsFunc(headers, hasAll), "add the command with the table %s of %s to listTableCommands", list, file)
		}
	}
}

func TestTables_SayWhoseJobItIs(t *testing.T) {
	t.Parallel()
	withJobs := []string{"leases", "scopes", "devices", "waiters", "effects", "audit *", "explain", "evidence", "domains overlap", "sidecar status"}
	for _, command := range listTableCommands(t) {
		hasJobs := slices.ContainsFunc(withJobs, func(name string) bool { return strings.HasPrefix(command, name) })
		if hasJobs && !strings.Contains(command, "--wide") {
			screen := strings.Join(readScreen(t, 160, strings.Fields(command)...), "\n")
			require.Contains(t, screen, "job: started by ada, "+longLink, command)
		}
	}
}

func TestTables_NodesAndBlockedHaveOneLineForEachRow(t *testing.T) {
	t.Parallel()
	config := serveLongValues(t)
	for command, header := range map[string]string{
		"nodes":          "^NODE +HEALTH ",
		"nodes --health": "^NODE +HEALTH ",
		"blocked":        "^SCOPE +REOPENS IN ",
	} {
		screen := readScreen(t, 100, append(strings.Fields(command), "--config", config)...)
		require.Regexp(t, header, screen[0])
		require.Contains(t, screen[2], "add `| cat` for", "it follows the only row")
	}
}

// tenBlocked lists nine scopes that reopen by themselves, and then one that needs a check.
type tenBlocked struct{ scripted }

func (tenBlocked) ListBlocked(context.Context, *pb.ListBlockedRequest) (*pb.ListBlockedResponse, error) {
	timed := &pb.ClosedState{
		Scope:     longScope,
		Reason:    longReason,
		ReopensIn: durationpb.New(250 * time.Second),
		Closure:   &pb.Closure{Verdict: &pb.Verdict{Step: "await-time"}},
	}
	unchecked := &pb.ClosedState{
		Scope:  prod,
		Reason: longReason,
		Closure: &pb.Closure{
			Last:    &pb.Lease{Origin: &pb.Origin{By: "ada"}},
			Verdict: &pb.Verdict{Step: "check-provider", Command: "forgeyard reopen " + prod},
		},
	}
	return &pb.ListBlockedResponse{Scopes: append(slices.Repeat([]*pb.ClosedState{timed}, 9), unchecked)}, nil
}

func TestBlocked_FitsTenScopesOnOneScreen(t *testing.T) {
	t.Parallel()
	screen := readScreen(t, 100, "blocked", "--config", serveService(t, tenBlocked{}))
	require.Less(t, len(screen), 24)
	require.Regexp(t, "^"+prod+` +\(check-provider\)`, screen[1])
	for _, row := range screen[2:11] {
		require.Regexp(t, "^"+longScope+" +4m10s", row)
	}
	require.Contains(t, screen, "  its job: started by ada")
	require.Contains(t, screen, "  forgeyard reopen "+prod)
}

// blockedWithHistory explains a blocked scope with a queue and a history.
type blockedWithHistory struct{ scripted }

func (blockedWithHistory) ExplainScope(context.Context, *pb.ExplainScopeRequest) (*pb.ExplainScopeResponse, error) {
	command := fmt.Sprintf("forgeyard reopen %s --epoch %d --seen TEXT", prod, longEpoch)
	advice := []string{"Check the provider, then: " + command, "A probe would prevent such a block."}
	brief := &pb.Brief{Advice: []string{advice[1], "Check the provider, then:"}, Command: command}
	return &pb.ExplainScopeResponse{
		Scope:  prod,
		State:  "blocked-for-reconciliation",
		Epoch:  longEpoch,
		Reason: longReason,
		Advice: append([]string{prod + " is blocked: " + longReason + "."}, advice...),
		Brief:  brief,
		Queued: 10,
		Queue:  slices.Repeat([]*pb.Waiting{{Holder: holder(), Parked: longReason}}, 10),
		Recent: slices.Repeat([]*pb.Lease{endedLease()}, 10),
		Audit:  slices.Repeat([]*pb.AuditEntry{{Reason: longReason}}, 10),
	}, nil
}

// freeWithHistory explains a free scope with a history.
type freeWithHistory struct{ scripted }

func (freeWithHistory) ExplainScope(context.Context, *pb.ExplainScopeRequest) (*pb.ExplainScopeResponse, error) {
	forced := &pb.Lease{Holder: holder(), Origin: &pb.Origin{By: "ada", Link: longLink}, EndReason: "force-released", EndDetail: "it hangs"}
	return &pb.ExplainScopeResponse{Scope: prod, State: "free", Recent: slices.Repeat([]*pb.Lease{forced}, 10)}, nil
}

func TestExplain_SaysHowTheLastLeasesOfAFreeScopeEnded(t *testing.T) {
	t.Parallel()
	screen := readScreen(t, 100, "explain", prod, "--config", serveService(t, freeWithHistory{}))
	require.Equal(t, 3, strings.Count(strings.Join(screen, "\n"), "force-released: it hangs"))
}

func TestExplain_EndsWithTheCommandOnATerminal(t *testing.T) {
	t.Parallel()
	config := serveService(t, blockedWithHistory{})
	screen := readScreen(t, 80, "explain", prod, "--config", config)
	require.Less(t, len(screen), 24)
	require.Equal(t, prod+" is blocked-for-reconciliation (epoch 101038.15)", screen[0])
	require.Equal(t, 1, strings.Count(strings.Join(screen, "\n"), "was cancelled"))
	require.Equal(t, "  forgeyard reopen "+prod+" --epoch 101038.15 --seen TEXT", screen[len(screen)-1])

	_, out, _ := forgeyard(t, "explain", prod, "-o", "json", "--config", config)
	require.NotContains(t, out, "brief")
	require.Contains(t, out, fmt.Sprint("--epoch ", longEpoch))
}
