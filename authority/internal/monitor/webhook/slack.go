package webhook

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

const (
	maxValueRunes = 400 // keeps a message readable

	// maxSeparateMessages is how many events of one kind in a row get a message each. A data loss blocks
	// hundreds of scopes, which would flood the channel and delay later messages by its rate limit.
	maxSeparateMessages = 10
)

// slackMessage is the body of an incoming webhook of Slack or Mattermost
// (https://docs.mattermost.com/developers/integrate/webhooks/incoming).
type slackMessage struct {
	Text        string `json:"text"`
	UnfurlLinks bool   `json:"unfurl_links"`
	UnfurlMedia bool   `json:"unfurl_media"`
}

// toSlack puts all users' text into code. Mattermost has no switch that turns Markdown or mentions
// off, but it looks for neither in code.
func (m *message) toSlack() slackMessage {
	var b strings.Builder
	fmt.Fprintf(&b, "`%s` %s\n```\n", sanitizeForChat(m.Scope), m.formatHeadline())
	addRow := func(label, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%-8s %s\n", label+":", sanitizeForChat(value))
		}
	}
	addRow("Cause", m.Cause)
	if m.Holder != nil {
		addRow("Holder", m.Holder.formatName())
	}
	if m.Actor != lease.Authority {
		addRow("Actor", m.Actor)
	}
	addRow("Waiting", m.describeWaiters())
	addRow("Site", m.Site)
	addRow("Time", m.Timestamp.Format(time.DateTime)+" UTC")
	addRow("Now", cmp.Or(m.DeviceState, m.State))
	addRow("Next", m.NextStep)
	addRow("Prevent", m.Prevention)
	return slackMessage{Text: b.String() + "```" + formatLink(m.Page)}
}

// summarizeForSlack returns one message for many events of one kind. first is the message of the first one.
func summarizeForSlack(first *message, events []*event, page string) slackMessage {
	var b strings.Builder
	scopes := map[string]bool{}
	for _, ev := range events {
		scopes[ev.line.Scope] = true
	}
	if len(scopes) == len(events) {
		fmt.Fprintf(&b, "%d scopes were %s\n```\n", len(events), first.Type)
	} else {
		fmt.Fprintf(&b, "Scopes were %s %d times\n```\n", first.Type, len(events))
	}
	for _, ev := range events[:maxSeparateMessages] {
		b.WriteString(sanitizeForChat(ev.line.Scope) + "\n")
	}
	fmt.Fprintf(&b, "and %d more\nCause of the first: %s\n", len(events)-maxSeparateMessages, sanitizeForChat(first.Cause))
	if first.Type == eventBlocked {
		b.WriteString("Next: an operator sees what each of them needs with: forgeyard blocked\n")
	}
	return slackMessage{Text: b.String() + "```" + formatLink(page)}
}

func formatLink(page string) string {
	if page == "" {
		return ""
	}
	return "\n<" + page + "|Open in Forgeyard>"
}

func (m *message) formatHeadline() string {
	switch m.Type {
	case eventOverdue:
		return "is held far longer than usual"
	case eventApprovalNeeded:
		return "needs a second operator to approve a force release"
	}
	return "was " + m.Type
}

func (j job) formatShortName() string { return lease.MarkShared(j.Name, j.Shared) }

func (j job) formatName() string {
	text := j.formatShortName()
	if j.Node != "" {
		text += " on " + j.Node
	}
	if j.By != "" {
		text += ", started by " + j.By
	}
	return text
}

func (m *message) describeWaiters() string {
	var names []string
	for _, w := range m.Waiters {
		names = append(names, w.formatShortName())
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("%d: %s", m.Waiting, strings.Join(names, ", "))
}

// sanitizeForChat returns one short line without a character that ends code or begins a mention or
// a link. It uses similar characters, because Slack decodes &lt; in code and Markdown does not.
func sanitizeForChat(text string) string {
	runes := []rune(safetext.Visible(text))
	if len(runes) > maxValueRunes {
		runes = append(runes[:maxValueRunes], '…')
	}
	return strings.NewReplacer("`", "'", "<", "‹", ">", "›", "&", "＆", "@", "＠").Replace(string(runes))
}
