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
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/protocol"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// outcomeRules returns the rules for the response to a mutation: first the route's, then the provider's.
func (c call) outcomeRules() route.Outcomes {
	if len(c.op.Outcomes) == 0 {
		return c.upstream.provider.Outcomes
	}
	return slices.Concat(c.op.Outcomes, c.upstream.provider.Outcomes)
}

func (c call) attemptFromStatus(status int) effect.Attempt {
	return effect.Attempt{
		Sent:   effect.Answered,
		Status: status,
		Done:   slices.Contains(c.op.Done, status),
		Turned: status == c.upstream.provider.Limits,
	}
}

// isOutcomeInHeaders reports whether the provider's work has ended with the head of a response. Otherwise it
// goes on while the body arrives: `docker push` responds with its progress.
func isOutcomeInHeaders(resp *http.Response) bool {
	return resp.ContentLength >= 0 || resp.StatusCode >= http.StatusMultipleChoices
}

// captureResponseBody keeps a copy of the response's body if a rule will inspect it. It reads the
// body of a response for which isOutcomeInHeaders holds at once, so that the outcome is recorded
// before the caller can retry. Any other body is copied while the caller reads it: S3 sends spaces
// for minutes to keep its client waiting.
func (s *mutation) captureResponseBody() {
	isInspected := s.call.outcomeRules().ReadBody(s.resp.StatusCode) || s.call.expectsReport(s.resp.StatusCode)
	if !isInspected {
		return
	}
	body := s.resp.Body
	s.captured = &capturedBody{from: body, encoding: s.resp.Header.Get("Content-Encoding")}
	var rest io.Reader = s.captured
	if isOutcomeInHeaders(s.resp) {
		text, err := io.ReadAll(io.LimitReader(s.captured, maxResponseSize+1))
		if err != nil || s.captured.whole {
			rest = errorReader{cmp.Or(err, io.EOF)}
		}
		rest = io.MultiReader(bytes.NewReader(text), rest)
	}
	s.resp.Body = &readCloser{Reader: rest, Closer: body}
}

// classifyResponse gives an attempt that has a response its verdict.
func (s *mutation) classifyResponse() {
	s.applyReportVerdict() // a matching rule overrides it
	rules := s.call.outcomeRules()
	hasResponse := s.resp != nil && s.attempt.Sent == effect.Answered
	if len(rules) > 0 && hasResponse {
		s.applyOutcomeRules(rules, s.resp.StatusCode, s.resp.Header, &s.attempt)
	}
}

// applyOutcomeRules gives an attempt the verdict of the first rule that matches its response.
func (s *mutation) applyOutcomeRules(rules route.Outcomes, status int, header http.Header, to *effect.Attempt) {
	response := message{header: header, body: s.captured.decodedReader}
	request := message{header: s.outgoing.Header, query: s.outgoing.URL.RawQuery, body: s.content.inspectReader}
	if rule, ok := rules.Judge(status, response.valueAt, request.valueAt); ok {
		to.Verdict, to.Cause = rule.Says, rule.Why
	}
}

var errIncompleteBody = errors.New("the response is incomplete or too long")

// capturedBody is a reader that keeps what passes through it, up to maxResponseSize.
type capturedBody struct {
	from     io.Reader
	encoding string
	text     []byte
	whole    bool
}

func (k *capturedBody) Read(b []byte) (int, error) {
	n, err := k.from.Read(b)
	if len(k.text) <= maxResponseSize {
		k.text = append(k.text, b[:n]...)
	}
	k.whole = errors.Is(err, io.EOF) && len(k.text) <= maxResponseSize
	return n, err
}

// decodedReader returns the decoded body, or a reader that fails.
func (k *capturedBody) decodedReader() io.Reader {
	switch {
	case k == nil || !k.whole:
		return errorReader{errIncompleteBody}
	case k.encoding == "" || k.encoding == "identity" || len(k.text) == 0:
		return bytes.NewReader(k.text)
	case k.encoding != "gzip":
		return errorReader{fmt.Errorf("the response has the encoding %q", k.encoding)}
	}
	plain, err := gzip.NewReader(bytes.NewReader(k.text))
	if err != nil {
		return errorReader{err}
	}
	return io.MultiReader(io.LimitReader(plain, maxResponseSize), requireEOF{plain})
}

// requireEOF is a reader that fails unless its source has no data left.
type requireEOF struct{ from io.Reader }

func (a requireEOF) Read(b []byte) (int, error) {
	n, err := a.from.Read(b)
	if n > 0 {
		err = errIncompleteBody
	}
	return 0, err
}

// expectsReport returns whether a response with this status has the report that the route names.
func (c call) expectsReport(status int) bool {
	return c.op.Report.Format != "" && status < http.StatusMultipleChoices
}

// applyReportVerdict gives an attempt the verdict of the report in its response, if the route names one.
func (s *mutation) applyReportVerdict() {
	if s.resp == nil || s.attempt.Sent != effect.Answered || !s.call.expectsReport(s.attempt.Status) {
		return
	}
	judge := protocol.JudgePush
	report := s.call.op.Report
	if report.Format == route.GraphQL {
		judge = protocol.GraphQLErrors{Rejected: report.Rejected, NotBegun: report.NotBegun}.Judge
	} else if report.Format == route.Batch {
		judge = func(text []byte) protocol.Judgement {
			return protocol.JudgeBatch(s.resp.Header.Get("Content-Type"), text)
		}
	}
	text, err := io.ReadAll(s.captured.decodedReader())
	if err != nil {
		text = nil // a part of it proves nothing
	}
	j := judge(text)
	s.attempt.Verdict, s.attempt.Cause = j.Says, j.Why
}

// graphQLOperationType returns "query" for a request that has only GraphQL queries, and "mutation"
// for any other.
func (m message) graphQLOperationType() (string, error) {
	text, err := io.ReadAll(io.LimitReader(m.body(), maxMemoryBody+1))
	if err == nil && len(text) <= maxMemoryBody && protocol.OnlyQueries(m.header, m.query, text) {
		return "query", nil
	}
	return "mutation", err
}
