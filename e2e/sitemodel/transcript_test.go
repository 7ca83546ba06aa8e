package sitemodel_test

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store/memory"
)

var update = flag.Bool("update", false, "write the answers in the transcripts anew")

// TestTranscripts plays each file of testdata on two real authorities. A line that begins with two
// spaces is what the product answered. A file named limit-* must break a promise, and no other may.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		t.Run(name, func(t *testing.T) {
			want, err := os.ReadFile(file)
			require.NoError(t, err)
			c := newCompany(t)
			got := c.play(string(want))
			if limit := strings.HasPrefix(name, "limit-"); limit != (c.judge.broken != "") {
				t.Fatalf("only a limit breaks a promise, and each one does:\n%s", got)
			}
			if *update {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o600))
				return
			}
			require.Equal(t, string(want), got, "-update writes the answers anew")
		})
	}
}

// play returns the transcript with the answers of the product. It ends at a broken promise.
func (c *company) play(transcript string) string {
	var out strings.Builder
	for line := range strings.Lines(transcript) {
		if strings.HasPrefix(line, "  ") {
			continue
		}
		out.WriteString(line)
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if answer, err := c.do(line); err != nil {
			fmt.Fprintf(&out, "  refused: %s\n", err)
		} else if answer != "" {
			fmt.Fprintf(&out, "  %s\n", answer)
		}
		if c.judge.broken != "" {
			fmt.Fprintf(&out, "  => %s\n", c.judge.broken)
			break
		}
	}
	return out.String()
}

// sentence is a line whose subject is a site, or a replica such as east/two.
type sentence struct {
	*company
	*replica
	words []string // those in brackets of its form
}

func (s sentence) other() string {
	return map[string]string{"east": "west", "west": "east"}[s.replica.site.name]
}

func (c *company) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	require.NoError(c.t, err)
	return d
}

func (c *company) do(line string) (string, error) {
	subject, rest, _ := strings.Cut(line, " ")
	name, part, ok := strings.Cut(subject, "/")
	if !ok {
		part = firstReplica
	}
	at := c.site(name)
	if at == nil {
		return "", c.happen(subject, rest)
	}
	for form, do := range faults() {
		if m := regexp.MustCompile("^" + form + "$").FindStringSubmatch(rest); m != nil {
			do(sentence{c, at.replica(part), m[1:]})
			return "", nil
		}
	}
	for form, do := range requests() {
		if m := regexp.MustCompile("^" + form + "$").FindStringSubmatch(rest); m != nil {
			return do(sentence{c, at.replica(part), m[1:]})
		}
	}
	c.t.Fatalf("%q: must be one of %q or %q", rest, slices.Sorted(maps.Keys(faults())), slices.Sorted(maps.Keys(requests())))
	return "", nil
}

// happen plays the lines about time, the link and nodes.
func (c *company) happen(subject, rest string) error {
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == subject })
	switch {
	case rest == "pass":
		c.pass(c.duration(subject))
	case subject == "the" && (rest == "link is cut" || rest == "link is back"):
		c.cut = rest == "link is cut"
	case subject == "the" && rest == "word of the admin is false":
		c.judge.falseWord = true
	case rest != "gives back" && rest != "is cut off":
		c.t.Fatalf("%s %s: no such line", subject, rest)
	case i < 0:
		return errors.New("it holds nothing")
	case rest == "gives back":
		return c.giveBack(c.nodes[i])
	default:
		c.nodes[i].cutOff = true
	}
	return nil
}

// faults are what happens to a site or to one replica.
func faults() map[string]func(sentence) {
	restore := func(s sentence, how memory.Method, disk files) {
		s.stop()
		s.replica.site.db.Restore(s.replica.site.backup.db, how)
		s.files = disk
		s.start(s.replica)
	}
	return map[string]func(sentence){
		"stops":  func(s sentence) { s.stop() },
		"starts": func(s sentence) { s.start(s.replica) },
		`starts with max_ttl (\S+)`: func(s sentence) {
			s.maxTTL = s.duration(s.words[0])
			s.start(s.replica)
		},
		`sets its clock ahead by (\S+)`: func(s sentence) { s.replica.site.clock.StepWall(s.duration(s.words[0])) },
		"(loses|reaches) its database":  func(s sentence) { s.replica.site.away = s.words[0] == "loses" },
		"freezes":                       func(s sentence) { s.frozen = true },
		"will fail its next write":      func(s sentence) { s.failWrite = true },
		"sends a renewal of its row":    func(s sentence) { s.sendRenewal(s.ctx) },
		"has that renewal arrive":       func(s sentence) { s.arrive() },
		"is backed up":                  func(s sentence) { s.replica.site.backup = backup{s.replica.site.db.Snapshot(), s.files} },
		"is restored":                   func(s sentence) { restore(s, memory.Dump, s.files) },
		"is restored on a new machine":  func(s sentence) { restore(s, memory.Dump, files{}) },
		"is rolled back with its disks": func(s sentence) { restore(s, memory.FileCopy, s.replica.site.backup.files) },
	}
}

// requests are what users, nodes and the other site ask of a replica.
func requests() map[string]func(sentence) (string, error) {
	request := func(s sentence) inmemory.Wish {
		return inmemory.Wish{Pattern: shared, Site: s.other(), Reason: "transcript", Offline: true}
	}
	return map[string]func(sentence) (string, error){
		`grants to (\w+)`:                 func(s sentence) (string, error) { return s.grant(s.replica, s.words[0], freeScope) },
		`grants the environment to (\w+)`: func(s sentence) (string, error) { return s.grant(s.replica, s.words[0], closingScope) },
		"renews its row":                  func(s sentence) (string, error) { return "", s.Sites.Attend(s.ctx) },
		"shows the domain":                func(s sentence) (string, error) { return s.shown(s.Sites.Domain(s.ctx, admin(), shared)) },
		"names its standby":               func(s sentence) (string, error) { return s.shown(s.Sites.NameStandby(s.ctx, admin(), request(s))) },
		"wants no standby": func(s sentence) (string, error) {
			return s.shown(s.Sites.DismissStandby(s.ctx, admin(), shared, "transcript"))
		},
		"hands over": func(s sentence) (string, error) {
			return s.shown(s.Sites.Handover(s.ctx, admin(), inmemory.HandoverWish{Wish: request(s), IgnorePolicies: true}))
		},
		"takes over":                        sentence.takeOver,
		"opens the domain":                  sentence.open,
		`asks (\w+)( for all its domains)?`: sentence.sendQuestion,
		`answers (\w+) with (\w+)`:          sentence.answer,
		`learns (\w+)`:                      sentence.learn,
	}
}

func (s sentence) shown(d inmemory.Domain, err error) (string, error) {
	standby := "no standby"
	if d.Standby != "" {
		standby = "standby " + d.Standby
	}
	return fmt.Sprintf("owner %s, %s, generation %d", d.Site, standby, d.Generation-s.base), err
}

func (s sentence) takeOver() (string, error) {
	since := s.replica.site.clock.Now().Add(-saidToBeDown)
	taken, err := s.Sites.TakeOver(s.ctx, admin(), inmemory.TakeOver{Pattern: shared, DownSince: since, Reason: "transcript"})
	if err != nil || len(taken.Domains) == 0 {
		return "nothing to take", err
	}
	s.judge.taker, s.judge.taken = s.replica.site, taken.Domains[0].Generation
	text, err := s.shown(taken.Domains[0], nil)
	return fmt.Sprintf("%s, grants in %s", text, taken.Pause), err
}

func (s sentence) open() (string, error) {
	_, err := s.Sites.Open(s.ctx, admin(), inmemory.Opening{Pattern: shared, Scopes: true, Keys: true, Seen: "transcript"})
	s.judge.opened = err == nil
	return "", err
}

func (s sentence) sendQuestion() (string, error) {
	q, err := s.Sites.Question(s.ctx, s.other(), s.words[1] != "")
	return s.keep(s.words[0], q, err)
}

var errNoMessage = errors.New("no such letter was written")

func (s sentence) answer() (string, error) {
	q, ok := s.messages[s.words[0]]
	if !ok {
		return "", errNoMessage
	}
	a, err := s.Sites.Answer(s.ctx, q)
	return s.keep(s.words[1], a, err)
}

// keep holds a letter until a line delivers it, and shows what it says about the domain.
func (s sentence) keep(name string, l inmemory.Letter, err error) (text string, _ error) {
	if err != nil {
		return "", err
	}
	s.messages[name] = l
	for _, e := range l.Domains {
		if e.Pattern != shared {
			continue
		}
		var d inmemory.Domain
		d.Claim = e.Claim
		text, _ = s.shown(d, nil)
		if e.Wish != "" {
			text += ", wish " + string(e.Wish)
		}
		if e.Waits != "" {
			text += "; no answer yet: " + e.Waits
		}
	}
	return text, nil
}

func (s sentence) learn() (string, error) {
	a, ok := s.messages[s.words[0]]
	if !ok {
		return "", errNoMessage
	}
	got, err := s.Sites.Learn(s.ctx, a)
	switch {
	case slices.Contains(got.Counted, shared):
		return "it counts", err
	case slices.Contains(got.Ignored, shared):
		return "ignored: that question is not open", err
	}
	return "only news", err
}
