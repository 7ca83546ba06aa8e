package githook

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/scope"
)

// marksLockTimeout bounds the wait for the hooks of other pushes; each has the marks for
// some milliseconds.
const marksLockTimeout = 30 * time.Second

// Push is one run of the hook.
type Push struct {
	Rules   []Rule
	Marks   string    // the file that holds them
	Updates io.Reader // as git feeds them: "<old> <new> <ref>" in each line
	Environ []string
}

// Check admits the push or says why not: it fails with guard.ErrStale,
// guard.ErrConflict, guard.ErrNoToken or guard.ErrMalformed, or when the marks
// cannot be kept. Marks are raised before it returns.
func (p Push) Check(ctx context.Context) error {
	needed, err := p.readUpdatedScopes()
	if err != nil || len(needed) == 0 {
		return err
	}
	tokens, err := parseEnvironment(p.Environ).parseTokens()
	if err != nil {
		return err
	}
	var ofRefs []guard.Token
	for s, ref := range needed {
		if _, ok := tokens[s]; !ok {
			return fmt.Errorf("%w of %s, which %s needs; push through the sidecar of the holder, or without a sidecar add -o fence=scope,token,lease", guard.ErrNoToken, s, ref)
		}
		ofRefs = append(ofRefs, tokens[s]...)
	}
	marks, err := guard.OpenWithin(p.Marks, marksLockTimeout)
	if err != nil {
		return err
	}
	defer marks.Close()
	_, leave, err := guard.New(marks).HoldTokens(ctx, ofRefs)
	if err != nil {
		return err
	}
	leave()
	return nil
}

// readUpdatedScopes are those of the refs that the push changes, each with its ref.
func (p Push) readUpdatedScopes() (map[scope.Scope]string, error) {
	out := map[scope.Scope]string{}
	lines := bufio.NewScanner(p.Updates)
	for lines.Scan() {
		fields := strings.SplitN(lines.Text(), " ", 3)
		if len(fields) != 3 {
			return nil, fmt.Errorf("read updates: %.100q: must read <old> <new> <ref>, as git tells a pre-receive hook", lines.Text())
		}
		for _, r := range p.Rules {
			s, named, err := r.scopeForRef(fields[2])
			if err != nil {
				return nil, err
			}
			if named {
				out[s] = fields[2]
				break
			}
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("read updates: %w", err)
	}
	return out, nil
}
