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
			c := newCluster(t)
			got := c.playTranscript(string(want))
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

// playTranscript returns the transcript with the answers of the product. It ends at a broken promise.
func (c *cluster) playTranscript(transcript string) string {
	var out strings.Builder
	for line := range strings.Lines(transcript) {
		if strings.HasPrefix(line, "  ") {
			continue
		}
		out.WriteString(line)
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if answer, err := c.playLine(line); err != nil {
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

// transcriptLine is a line whose subject is a site, or a replica such as east/two.
type transcriptLine struct {
	*cluster
	*replica
	words []string // those in brackets of its form
}

func (s transcriptLine) otherSite() string {
	return map[string]string{"east": "west", "west": "east"}[s.replica.site.name]
}

func (c *cluster) parseDuration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	require.NoError(c.t, err)
	return d
}

func (c *cluster) playLine(line string) (string, error) {
	subject, rest, _ := strings.Cut(line, " ")
	name, part, ok := strings.Cut(subject, "/")
	if !ok {
		part = firstReplica
	}
	at := c.findSite(name)
	if at == nil {
		return "", c.playEvent(subject, rest)
	}
	for form, do := range faultHandlers() {
		if m := regexp.MustCompile("^" + form + "$").FindStringSubmatch(rest); m != nil {
			do(transcriptLine{c, at.findOrAddReplica(part), m[1:]})
			return "", nil
		}
	}
	for form, do := range requestHandlers() {
		if m := regexp.MustCompile("^" + form + "$").FindStringSubmatch(rest); m != nil {
			return do(transcriptLine{c, at.findOrAddReplica(part), m[1:]})
		}
	}
	c.t.Fatalf("%q: must be one of %q or %q", rest, slices.Sorted(maps.Keys(faultHandlers())), slices.Sorted(maps.Keys(requestHandlers())))
	return "", nil
}

// playEvent plays the lines about time, the link and nodes.
func (c *cluster) playEvent(subject, rest string) error {
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == subject })
	switch {
	case rest == "pass":
		c.advanceTime(c.parseDuration(subject))
	case subject == "the" && (rest == "link is cut" || rest == "link is back"):
		c.cut = rest == "link is cut"
	case subject == "the" && rest == "word of the admin is false":
		c.judge.falseTakeover = true
	case rest != "gives back" && rest != "is cut off":
		c.t.Fatalf("%s %s: no such line", subject, rest)
	case i < 0:
		return errors.New("it holds nothing")
	case rest == "gives back":
		return c.releaseLease(c.nodes[i])
	default:
		c.nodes[i].cutOff = true
	}
	return nil
}

// faultHandlers are what happens to a site or to one replica.
func faultHandlers() map[string]func(transcriptLine) {
	restore := func(s transcriptLine, how memory.Method, disk files) {
		s.stop()
		s.replica.site.db.Restore(s.replica.site.backup.db, how)
		s.files = disk
		s.startReplica(s.replica)
	}
	return map[string]func(transcriptLine){
		"stops":  func(s transcriptLine) { s.stop() },
		"starts": func(s transcriptLine) { s.startReplica(s.replica) },
		`starts with max_ttl (\S+)`: func(s transcriptLine) {
			s.maxTTL = s.parseDuration(s.words[0])
			s.startReplica(s.replica)
		},
		`sets its clock ahead by (\S+)`: func(s transcriptLine) { s.replica.site.clock.StepWall(s.parseDuration(s.words[0])) },
		"(loses|reaches) its database":  func(s transcriptLine) { s.replica.site.away = s.words[0] == "loses" },
		"freezes":                       func(s transcriptLine) { s.frozen = true },
		"will fail its next write":      func(s transcriptLine) { s.failWrite = true },
		"sends a renewal of its row":    func(s transcriptLine) { s.sendRenewal(s.ctx) },
		"has that renewal arrive":       func(s transcriptLine) { s.arrive() },
		"is backed up":                  func(s transcriptLine) { s.replica.site.backup = backup{s.replica.site.db.Snapshot(), s.files} },
		"is restored":                   func(s transcriptLine) { restore(s, memory.Dump, s.files) },
		"is restored on a new machine":  func(s transcriptLine) { restore(s, memory.Dump, files{}) },
		"is rolled back with its disks": func(s transcriptLine) { restore(s, memory.FileCopy, s.replica.site.backup.files) },
	}
}

// requestHandlers are what users, nodes and the other site ask of a replica.
func requestHandlers() map[string]func(transcriptLine) (string, error) {
	request := func(s transcriptLine) inmemory.DomainRequest {
		return inmemory.DomainRequest{Pattern: shared, Site: s.otherSite(), Reason: "transcript", Offline: true}
	}
	return map[string]func(transcriptLine) (string, error){
		`grants to (\w+)`:                 func(s transcriptLine) (string, error) { return s.grantToNewNode(s.replica, s.words[0], freeScope) },
		`grants the environment to (\w+)`: func(s transcriptLine) (string, error) { return s.grantToNewNode(s.replica, s.words[0], closingScope) },
		"renews its row":                  func(s transcriptLine) (string, error) { return "", s.Sites.Attend(s.ctx) },
		"shows the domain":                func(s transcriptLine) (string, error) { return s.formatDomain(s.Sites.Domain(s.ctx, admin(), shared)) },
		"names its standby": func(s transcriptLine) (string, error) {
			return s.formatDomain(s.Sites.NameStandby(s.ctx, admin(), request(s)))
		},
		"wants no standby": func(s transcriptLine) (string, error) {
			return s.formatDomain(s.Sites.DismissStandby(s.ctx, admin(), shared, "transcript"))
		},
		"hands over": func(s transcriptLine) (string, error) {
			return s.formatDomain(s.Sites.Handover(s.ctx, admin(), inmemory.HandoverRequest{DomainRequest: request(s), IgnorePolicies: true}))
		},
		"takes over":                        transcriptLine.takeOver,
		"opens the domain":                  transcriptLine.openDomain,
		`asks (\w+)( for all its domains)?`: transcriptLine.sendQuestion,
		`answers (\w+) with (\w+)`:          transcriptLine.answerMessage,
		`learns (\w+)`:                      transcriptLine.learnAnswer,
	}
}

func (s transcriptLine) formatDomain(d inmemory.Domain, err error) (string, error) {
	standby := "no standby"
	if d.Standby != "" {
		standby = "standby " + d.Standby
	}
	return fmt.Sprintf("owner %s, %s, generation %d", d.Site, standby, d.Generation-s.base), err
}

func (s transcriptLine) takeOver() (string, error) {
	since := s.replica.site.clock.Now().Add(-saidToBeDown)
	taken, err := s.Sites.TakeOver(s.ctx, admin(), inmemory.TakeOver{Pattern: shared, DownSince: since, Reason: "transcript"})
	if err != nil || len(taken.Domains) == 0 {
		return "nothing to take", err
	}
	s.judge.taker, s.judge.taken = s.replica.site, taken.Domains[0].Generation
	text, err := s.formatDomain(taken.Domains[0], nil)
	return fmt.Sprintf("%s, grants in %s", text, taken.Pause), err
}

func (s transcriptLine) openDomain() (string, error) {
	_, err := s.Sites.Open(s.ctx, admin(), inmemory.Opening{Pattern: shared, Scopes: true, Keys: true, Seen: "transcript"})
	s.judge.opened = err == nil
	return "", err
}

func (s transcriptLine) sendQuestion() (string, error) {
	q, err := s.Sites.Question(s.ctx, s.otherSite(), s.words[1] != "")
	return s.storeMessage(s.words[0], q, err)
}

var errNoMessage = errors.New("no such letter was written")

func (s transcriptLine) answerMessage() (string, error) {
	q, ok := s.messages[s.words[0]]
	if !ok {
		return "", errNoMessage
	}
	a, err := s.Sites.Answer(s.ctx, q)
	return s.storeMessage(s.words[1], a, err)
}

// storeMessage holds a letter until a line delivers it, and shows what it says about the domain.
func (s transcriptLine) storeMessage(name string, l inmemory.Message, err error) (text string, _ error) {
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
		text, _ = s.formatDomain(d, nil)
		if e.Request != "" {
			text += ", wish " + string(e.Request)
		}
		if e.Waits != "" {
			text += "; no answer yet: " + e.Waits
		}
	}
	return text, nil
}

func (s transcriptLine) learnAnswer() (string, error) {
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
