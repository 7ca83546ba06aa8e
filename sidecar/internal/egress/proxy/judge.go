package proxy

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// outcomes returns the rules for the answer to a mutation: those of its route, then its provider's.
func (c call) outcomes() route.Outcomes {
	if len(c.op.Outcomes) == 0 {
		return c.upstream.provider.Outcomes
	}
	return slices.Concat(c.op.Outcomes, c.upstream.provider.Outcomes)
}

// answered returns what the status of an answer says by itself.
func (c call) answered(status int) effect.Attempt {
	return effect.Attempt{Sent: effect.Answered, Status: status, Done: slices.Contains(c.op.Done, status), Turned: status == c.upstream.provider.Limits}
}

// final reports whether the provider's work has ended with the head of an answer. Otherwise it
// goes on while the body arrives: `docker push` answers with its progress.
func final(resp *http.Response) bool {
	return resp.ContentLength >= 0 || resp.StatusCode >= http.StatusMultipleChoices
}

// keepBody keeps a copy of the answer's body if a rule will look into it. It reads the body of a
// final answer at once, so that the outcome is recorded before the caller can retry. Any other
// body is copied while the caller reads it: S3 sends spaces for minutes to keep its client waiting.
func (s *send) keepBody() {
	if !s.call.outcomes().ReadBody(s.resp.StatusCode) && !s.call.reports(s.resp.StatusCode) {
		return
	}
	body := s.resp.Body
	s.kept = &keptBody{from: body, encoding: s.resp.Header.Get("Content-Encoding")}
	var rest io.Reader = s.kept
	if final(s.resp) {
		text, err := io.ReadAll(io.LimitReader(s.kept, mostAnswer+1))
		if err != nil || s.kept.whole {
			rest = failing{cmp.Or(err, io.EOF)}
		}
		rest = io.MultiReader(bytes.NewReader(text), rest)
	}
	s.resp.Body = &joined{Reader: rest, Closer: body}
}

// judge applies the rules for outcomes to an attempt that has an answer.
func (s *send) judge() {
	s.readReport() // a rule that fits overrules it
	if rules := s.call.outcomes(); len(rules) > 0 && s.resp != nil && s.attempt.Sent == effect.Answered {
		s.apply(rules, s.resp.StatusCode, s.resp.Header, &s.attempt)
	}
}

// apply gives an attempt the verdict of the first rule that its answer fits.
func (s *send) apply(rules route.Outcomes, status int, header http.Header, to *effect.Attempt) {
	answer := message{header: header, body: s.kept.look}
	request := message{header: s.asked.Header, query: s.asked.URL.RawQuery, body: s.content.look}
	if rule, ok := rules.Judge(status, answer.value, request.value); ok {
		to.Verdict, to.Cause = rule.Says, rule.Why
	}
}

var errNotWhole = errors.New("the answer is incomplete or too long")

// keptBody is a reader that keeps what passes through it, up to mostAnswer.
type keptBody struct {
	from     io.Reader
	encoding string
	text     []byte
	whole    bool
}

// Read implements io.Reader.
func (k *keptBody) Read(b []byte) (int, error) {
	n, err := k.from.Read(b)
	if len(k.text) <= mostAnswer {
		k.text = append(k.text, b[:n]...)
	}
	k.whole = errors.Is(err, io.EOF) && len(k.text) <= mostAnswer
	return n, err
}

// look returns the decoded body, or a reader that fails.
func (k *keptBody) look() io.Reader {
	switch {
	case k == nil || !k.whole:
		return failing{errNotWhole}
	case k.encoding == "" || k.encoding == "identity" || len(k.text) == 0:
		return bytes.NewReader(k.text)
	case k.encoding != "gzip":
		return failing{fmt.Errorf("the answer has the encoding %q", k.encoding)}
	}
	plain, err := gzip.NewReader(bytes.NewReader(k.text))
	if err != nil {
		return failing{err}
	}
	return io.MultiReader(io.LimitReader(plain, mostAnswer), atEnd{plain})
}

// atEnd is a reader that fails unless its source has no data left.
type atEnd struct{ from io.Reader }

// Read implements io.Reader.
func (a atEnd) Read(b []byte) (int, error) {
	n, err := a.from.Read(b)
	if n > 0 {
		err = errNotWhole
	}
	return 0, err
}
