package sites_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// tryCommand runs `forgeyard` as an admin of the site, and returns its standard output. The error has all
// that it printed.
func (s *site) tryCommand(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.w.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.Forgeyard(), args...)
	cmd.Env = append(os.Environ(), "FORGEYARD_CONFIG="+s.Replicas[0].OperatorConfig)
	var said strings.Builder
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s$ forgeyard %s: %w\n%s%s", s.name, strings.Join(args, " "), err, out, &said)
	}
	return string(out), err
}

// retryCommand repeats a command until it works: a site that has just come back refuses.
func (s *site) retryCommand(args ...string) (out string) {
	s.w.Helper()
	s.w.retryUntilSuccess(func() (err error) {
		out, err = s.tryCommand(args...)
		return err
	})
	return out
}

// requireRejection repeats a command until it fails for this reason. It must never work.
func (s *site) requireRejection(why string, args ...string) {
	s.w.Helper()
	s.w.retryUntilSuccess(func() error {
		out, err := s.tryCommand(args...)
		require.Error(s.w, err, "%s$ forgeyard %s: %s", s.name, strings.Join(args, " "), out)
		if _, said, _ := strings.Cut(err.Error(), "\n"); strings.Contains(said, why) {
			return nil
		}
		return fmt.Errorf("not refused with %q: %w", why, err)
	})
}

func (s *site) readCode() string {
	var list struct{ Code string }
	require.NoError(s.w, json.Unmarshal([]byte(s.retryCommand("sites", "-o", "json")), &list))
	return list.Code
}

// isClockNear reports whether the clock of the site is within a minute of a time.
func (s *site) isClockNear(now time.Time) bool {
	var list struct{ Now time.Time }
	out, err := s.tryCommand("sites", "-o", "json")
	return err == nil && json.Unmarshal([]byte(out), &list) == nil && list.Now.Sub(now).Abs() < time.Minute
}

// row is a line of `forgeyard domains`.
type row struct {
	Pattern, Site, Standby, Condition string
	Generation                        uint64
}

// listDomains returns the rows by their patterns.
func (s *site) listDomains() (map[string]row, error) {
	out, err := s.tryCommand("domains", "-o", "json")
	if err != nil {
		return nil, err
	}
	var list struct{ Domains []row }
	err = json.Unmarshal([]byte(out), &list)
	rows := map[string]row{}
	for _, r := range list.Domains {
		rows[r.Pattern] = r
	}
	return rows, err
}

// waitForCondition waits until a domain is in a condition, and returns its row.
func (s *site) waitForCondition(pattern, condition string) (r row) {
	s.w.Helper()
	s.w.retryUntilSuccess(func() error {
		rows, err := s.listDomains()
		r = rows[pattern]
		if err == nil && r.Condition != condition {
			err = fmt.Errorf("%s at %s is not %s: %+v", pattern, s.name, condition, r)
		}
		return err
	})
	return r
}

// checkAgreement returns the rows of the domains, if their owners serve them and the other site has the same.
func (w *world) checkAgreement(patterns ...string) (map[string]row, error) {
	east, errEast := w.east.listDomains()
	west, errWest := w.west.listDomains()
	if err := errors.Join(errEast, errWest); err != nil {
		return nil, err
	}
	for _, p := range patterns {
		owner, other := east[p], west[p]
		if owner.Site == w.west.name {
			owner, other = other, owner
		}
		want := owner
		want.Condition = "elsewhere"
		if owner.Condition != "ok" || other != want {
			return nil, fmt.Errorf("the sites do not agree on %s: east has %+v, west has %+v", p, east[p], west[p])
		}
	}
	return east, nil
}

// waitForAgreement waits until checkAgreement succeeds.
func (w *world) waitForAgreement(patterns ...string) (rows map[string]row) {
	w.Helper()
	w.retryUntilSuccess(func() (err error) {
		rows, err = w.checkAgreement(patterns...)
		return err
	})
	return rows
}

// namesStandby makes the other site the standby of a domain, and waits until it knows.
func (s *site) namesStandby(pattern string) row {
	s.w.Helper()
	s.retryCommand("domains", "standby", pattern, "--site", s.other.name, "--reason", "for a disaster")
	return s.w.waitForAgreement(pattern)[pattern]
}

// handoverArgs is the command that moves a domain to the other site.
func (s *site) handoverArgs(pattern string, flags ...string) []string {
	return append([]string{"handover", pattern, "--to", s.other.name, "--reason", "closer to the clusters"}, flags...)
}

// handsOver moves a domain, and waits until the other site serves it.
func (s *site) handsOver(pattern string) {
	s.w.Helper()
	s.retryCommand(s.handoverArgs(pattern)...)
	require.Equal(s.w, s.other.name, s.w.waitForAgreement(pattern)[pattern].Site)
}

// takeOver is the command with the word that the other site is down. The person reads the clock of
// this site.
func (s *site) takeOver(pattern string, since time.Time, flags ...string) []string {
	word := since.Add(time.Duration(s.ahead.Load())).UTC().Format(time.RFC3339Nano)
	return append([]string{"take-over", pattern, "--down-since", word, "--reason", "power cut"}, flags...)
}

// takesOver waits until the other site has been down for long enough, and takes its domains over.
func (s *site) takesOver(pattern string, since time.Time) {
	s.w.Helper()
	sleep(s.w.Context(), cluster.SiteDownFor-time.Since(since))
	s.w.retryUntilSuccess(func() error {
		_, err := s.tryCommand(s.takeOver(pattern, since)...)
		return err
	})
}

// reopenDomain says that a person has looked at a domain after its take-over.
func (s *site) reopenDomain(pattern string) {
	s.w.Helper()
	s.retryCommand("domains", "open", pattern, "--seen", "nothing runs", "--keys")
}

// writeQuestion returns a file with the question for the other site.
func (s *site) writeQuestion() string {
	s.w.Helper()
	return s.w.mustSaveFile(s.retryCommand("domains", "ask", s.other.name))
}

// answerQuestion returns a file with the answer to a question.
func (s *site) answerQuestion(question string) string {
	s.w.Helper()
	return s.w.mustSaveFile(s.retryCommand("domains", "answer", question))
}

// learnResult is what `forgeyard domains learn` says of an answer.
type learnResult struct{ Counted, Ignored []string }

func (s *site) learnAnswer(answer string) (l learnResult) {
	s.w.Helper()
	require.NoError(s.w, json.Unmarshal([]byte(s.retryCommand("domains", "learn", answer, "-o", "json")), &l))
	return l
}

// exchangeByHand takes a question to the other site by hand, and its answer back.
func (s *site) exchangeByHand() learnResult {
	s.w.Helper()
	return s.learnAnswer(s.other.answerQuestion(s.writeQuestion()))
}

// carriesUntil repeats that until a domain is in a condition.
func (s *site) carriesUntil(pattern, condition string) (r row) {
	s.w.Helper()
	s.w.retryUntilSuccess(func() error {
		s.exchangeByHand()
		rows, err := s.listDomains()
		r = rows[pattern]
		if err == nil && r.Condition != condition {
			err = fmt.Errorf("%s at %s is not %s: %+v", pattern, s.name, condition, r)
		}
		return err
	})
	return r
}

func (w *world) mustSaveFile(text string) string {
	path, err := w.saveFile(text)
	require.NoError(w, err)
	return path
}

func (w *world) saveFile(text string) (string, error) {
	f, err := os.CreateTemp(w.dir, "letter-")
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(text)
	return f.Name(), errors.Join(err, f.Close())
}
