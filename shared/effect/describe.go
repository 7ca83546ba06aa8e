package effect

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// ConnectOperation is the first word of the operation of a raw connection.
const ConnectOperation = "connect"

// maxNameRunes bounds each name in a description, which is stored with its scope.
const maxNameRunes = 100

// sshPort is the only port that a description reads as a protocol.
const sshPort = ":22"

// Name returns a short name of e for a sentence, such as "POST /rollouts at plans" or "ssh to web1".
func (e Effect) Name() string {
	if e.IsCommand() {
		return "the command `" + formatName(e.Operation) + "`"
	}
	if e.Operation == ConnectOperation {
		return "the connection to " + formatName(e.Provider)
	}
	// The provider of a connection with an address covers many hosts, so its name would only mislead.
	address, isConnect := strings.CutPrefix(e.Operation, ConnectOperation+" ")
	host, isSSH := strings.CutSuffix(address, sshPort)
	hasAddress := strings.Contains(address, ":") || strings.HasPrefix(address, "/")
	switch {
	case !isConnect || !hasAddress:
		return formatName(e.Operation) + " at " + formatName(e.Provider)
	case isSSH:
		return "ssh to " + formatName(host)
	}
	return "the connection to " + formatName(address)
}

// WasCut reports whether all that is known of e is that it was under way when it was ended.
func (e Effect) WasCut() bool {
	return e.State == Unknown && (e.hasCause(CauseConnection) || e.WasCutByStop())
}

// WasCutByStop reports whether e was open when its sidecar stopped or died.
func (e Effect) WasCutByStop() bool {
	return e.hasCause(CauseSidecarStop) || e.hasCause(CauseConnectionCut) && !e.HasUnansweredWrite()
}

// HasLostLink reports whether e is the command of a job with --via whose ssh link was down.
func (e Effect) HasLostLink() bool { return e.IsKilledCommand() && e.Reason == ReasonLinkDown }

// HasUnansweredWrite reports whether e is a raw connection on which an HTTP write is known to have no response.
func (e Effect) HasUnansweredWrite() bool {
	return e.hasCause(CauseConnectionWrite) || e.hasCause(CauseConnectionCut) && e.Reason == ReasonWriteCut
}

// DescribeUnknown says for users why e has no known outcome. It does not quote Reason, which
// can hold the text of a provider or of a job. It reads only fields that the authority gets too.
// The text is stored with a blocked scope, so it must stay true after the probe.
func (e Effect) DescribeUnknown() string {
	if !e.HasScheduledProbe() {
		return e.describeCause()
	}
	return e.describeCause() + "; a probe for its outcome is due at " + timetext.Format(e.ProbePlan.DueAt.UTC())
}

// HasScheduledProbe reports whether e is unknown, and its sidecar has scheduled a probe for it.
func (e Effect) HasScheduledProbe() bool {
	return e.State == Unknown && e.ProbePlan.State == ProbeScheduled
}

func (e Effect) describeCause() string {
	write := e.Name()
	switch {
	case e.hasCause(CauseEndNotSeen):
		return "nobody has seen " + write + " end, so it may still be running on its node"
	case e.IsKilledCommand():
		return write + " was killed, so its outcome is unknown"
	case e.Open():
		return write + " has no reported outcome"
	case e.hasCause(CauseConnection):
		return write + " did not end cleanly, so its work may still be running"
	case e.HasUnansweredWrite():
		return "an HTTP write on " + write + " got no response, so it may have been applied"
	case e.WasCutByStop() && e.Reason == ReasonRecordsLost:
		return write + " stands for the job's last ones there: a crash or a disk failure may have lost their records, and their work may still be running"
	case e.WasCutByStop():
		return write + " was cut when the sidecar stopped or crashed, so its work may still be running"
	case e.hasCause(CauseContainer):
		return write + " did not finish under its lease, so it was killed or may still be running"
	case e.hasCause(CauseNoResponse):
		return write + " got no response, so it may have been applied"
	case e.Status == 0:
		return write + " ended with an unknown outcome"
	case e.Status == http.StatusAccepted:
		return write + " got 202, so it may still be running"
	case e.Status == http.StatusFound, e.Status >= http.StatusInternalServerError:
		return fmt.Sprintf("%s got %d, so it may have been applied", write, e.Status)
	}
	return fmt.Sprintf("%s got %d, but its outcome is unknown", write, e.Status)
}

// DescribePrevention names the setting with which a write like e blocks no scope. It is empty if there is none.
func (e Effect) DescribePrevention() string {
	switch {
	case e.Status == http.StatusAccepted:
		return "If the next job need not wait for that work, set `done: [202]` on the route"
	case e.Status == http.StatusFound:
		return "If this redirect means success, set `done: [302]` on the route"
	case e.ProbePlan.State != "": // the route has its probe
		return ""
	case e.hasCause(CauseNoResponse), e.Status >= http.StatusInternalServerError:
		return "The sidecar can resolve such a write itself if its route has a `probe`, and a `retry_safety` other than manual-only"
	}
	return ""
}

func (e Effect) hasCause(cause UnknownCause) bool {
	if e.UnknownCause == "" || e.Status != 0 { // Data 0.4: it stored a status, and left the former cause
		return e.guessLegacyCause() == cause
	}
	return e.UnknownCause == cause
}

// formatName returns a short name that is safe to print. It drops a query, which can hold a secret,
// and masks the rest.
func formatName(name string) string {
	name, _, _ = strings.Cut(name, "?")
	runes := []rune(safetext.Visible(MaskSecrets(name)))
	if len(runes) > maxNameRunes {
		return string(runes[:maxNameRunes]) + "…"
	}
	return string(runes)
}
