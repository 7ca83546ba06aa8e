package slowness_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// part is what a view can blame. A node is the part of its name.
type part string

const (
	storePart   part = "store"
	replicaPart part = "replica"
	runnerPart  part = runnerName
	// authorityOrNetworkPart is what an outage blames that most nodes have shared.
	authorityOrNetworkPart part = "authority or network"
	// otherPart stands for all that no incident breaks, such as a clock or a certificate.
	otherPart part = "other"
)

// finding is a statement of a view that a part is broken.
type finding struct {
	part part
	// label is the id of a check, a condition, a cause or the name of an alert.
	label    string
	evidence string
	// isHistory is true for a record of a past event. It is meant to stay when its cause is gone.
	isHistory bool
	// isPage is true for a critical alert.
	isPage bool
}

// queryReplica decodes the JSON of an operator's command. It ignores the exit code, which the doctor sets for a finding.
func (f *fleet) queryReplica(r *replica, response any, args ...string) error {
	out, runErr := f.run(rootUser, "forgeyard", append(args, "-c", r.operatorFile(), "-o", "json")...)
	if err := json.Unmarshal([]byte(out), response); err != nil {
		return errors.Join(runErr, err)
	}
	return nil
}

// partsOfChecks says what a finding without a node blames. Each other check blames otherPart.
var partsOfChecks = map[string]part{
	"store":             storePart,
	"idempotency-store": storePart,
	"data-loss":         replicaPart,
	"replicas":          replicaPart,
}

// checksOfScopes report what a failed job has left behind. They blame no part, and may need an operator.
var checksOfScopes = []string{"unreconciled", "unknown-calls"}

func (f *fleet) readDoctor(r *replica) (found []finding, err error) {
	var report struct {
		Checks []struct {
			ID       string
			Findings []struct{ Node, Evidence string }
		}
	}
	if err := f.queryReplica(r, &report, "doctor"); err != nil {
		return nil, err
	}
	if len(report.Checks) == 0 {
		return nil, errors.New("the doctor has printed no check")
	}
	for _, check := range report.Checks {
		if slices.Contains(checksOfScopes, check.ID) {
			continue
		}
		for _, problem := range check.Findings {
			found = append(found, finding{
				part:     cmp.Or(part(problem.Node), partsOfChecks[check.ID], otherPart),
				label:    check.ID,
				evidence: problem.Evidence,
			})
		}
	}
	return found, nil
}

// storeFails is both the condition of a node and the cause of a period, if only the store has made the node late.
const storeFails = "store-fails"

// nodeRow is a node in the JSON of `forgeyard nodes --health`.
type nodeRow struct {
	Name   part
	State  string
	Health struct {
		Condition nodehealth.Condition
		Uncertain []struct{ Cause nodehealth.Cause }
		Restarts  []struct{ Cause string }
	}
}

func (f *fleet) readNodeHealth(r *replica) (found []finding, err error) {
	var response struct{ Nodes []nodeRow }
	if err := f.queryReplica(r, &response, "nodes", "--health"); err != nil {
		return nil, err
	}
	if len(response.Nodes) == 0 {
		return nil, errors.New("the command has printed no node")
	}
	for _, node := range response.Nodes {
		if node.State != "removed" {
			found = append(found, node.listFindings()...)
		}
	}
	return found, nil
}

func (n nodeRow) listFindings() (found []finding) {
	switch n.Health.Condition {
	case nodehealth.Well:
	case nodehealth.Recovered: // the cause of its period says who was at fault
	case nodehealth.Reconnecting:
		found = append(found, finding{part: replicaPart, label: string(nodehealth.Reconnecting)})
	case storeFails:
		found = append(found, finding{part: storePart, label: storeFails})
	default:
		found = append(found, finding{part: n.Name, label: string(n.Health.Condition)})
	}
	for _, period := range n.Health.Uncertain {
		switch period.Cause {
		case nodehealth.Unreachable, nodehealth.Failover: // they name no single part
		case nodehealth.SharedOutage:
			found = append(found, finding{part: authorityOrNetworkPart, label: string(period.Cause), isHistory: true})
		case storeFails:
			found = append(found, finding{part: storePart, label: storeFails, isHistory: true})
		default:
			found = append(found, finding{part: n.Name, label: string(period.Cause), isHistory: true})
		}
	}
	for _, restart := range n.Health.Restarts {
		found = append(found, finding{part: n.Name, label: restart.Cause, isHistory: true})
	}
	return found
}

var (
	// casePattern matches an item of "Needs you": its text, and the page that its button leads to.
	casePattern = regexp.MustCompile(`(?s)<li>\s*<span(.*?)<a class="btn[^"]*" href="([^"]*)"`)
	tagPattern  = regexp.MustCompile(`^[^<>]*>|<[^>]*>`)
	nodePattern = regexp.MustCompile(runnerName + "|" + bystanderName)
)

func (f *fleet) signIn(r *replica) *web.Client {
	browser := web.New(r.ip+":7401", f.readCA())
	require.NoError(f.t, browser.SignIn(f.t.Context(), readAdminToken()))
	return browser
}

func (f *fleet) readNeedsYou(browser *web.Client) (found []finding, err error) {
	page, err := browser.Get(f.t.Context(), "/")
	if err != nil {
		return nil, err
	}
	if strings.Contains(page.Text(), "cannot read its database") {
		return []finding{{part: storePart, label: "error page"}}, nil
	}
	if !strings.Contains(strings.ToLower(page.Text()), "needs you") {
		return nil, fmt.Errorf("another page with the status %d: %s", page.Status, page.Text())
	}
	if strings.Contains(page.Text(), "Most nodes could not renew") {
		found = append(found, finding{part: authorityOrNetworkPart, label: "outage", isHistory: true})
	}
	for _, item := range casePattern.FindAllStringSubmatch(page.HTML, -1) {
		text := strings.Join(strings.Fields(tagPattern.ReplaceAllString(item[1], " ")), " ")
		link := item[2]
		check, isCheck := strings.CutPrefix(link, "/authority#")
		switch {
		case isCheck:
			found = append(found, finding{part: cmp.Or(partsOfChecks[check], otherPart), label: check, evidence: text})
		case strings.HasPrefix(link, "/node"):
			for _, node := range nodePattern.FindAllString(text, -1) {
				found = append(found, finding{part: part(node), label: "node", evidence: text})
			}
		}
	}
	return found, nil
}

// partsOfAlerts says what an alert without a node blames. Each other alert blames otherPart.
var partsOfAlerts = map[string]part{
	"ForgeyardStoreFails":       storePart,
	"ForgeyardTimePausesRepeat": storePart,
	"ForgeyardStoreSlow":        storePart,
	authorityDownAlert:          replicaPart,
	"ForgeyardReplicaDown":      replicaPart,
}

const authorityDownAlert = "ForgeyardAuthorityDown"

// alertsOfHistory are warnings that count the events of the last 10 or 30 minutes, so they outlast their cause.
var alertsOfHistory = []string{"ForgeyardSidecarDiskErrors", "ForgeyardTimePausesRepeat"}

func (f *fleet) readAlerts() (found []finding, err error) {
	alerts, err := queryPrometheus(`ALERTS{alertstate="firing"}`)
	if err != nil {
		return nil, err
	}
	sidecars := map[string]part{
		f.runner.opsAddress:    runnerName,
		f.bystander.opsAddress: bystanderName,
	}
	for _, alert := range alerts {
		found = append(found, finding{
			part:      cmp.Or(part(alert.Node), sidecars[alert.Instance], partsOfAlerts[alert.AlertName], otherPart),
			label:     alert.AlertName,
			isHistory: slices.Contains(alertsOfHistory, alert.AlertName),
			isPage:    alert.Severity == "critical",
		})
	}
	return found, nil
}
