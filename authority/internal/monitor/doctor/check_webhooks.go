package doctor

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/monitor/webhook"
)

// From when on a webhook is a finding, and for how long.
const (
	webhookFailures     = 2 // one failure is retried within seconds
	webhookLag          = time.Minute
	slowWebhook         = 5 * time.Second
	slowWebhookShownFor = 15 * time.Minute
	droppedShownFor     = time.Hour
)

// webhookFacts are the facts about the webhooks of this replica.
type webhookFacts struct {
	health []webhook.Health
	err    error
}

func (d *Doctor) readWebhooks(ctx context.Context, f *webhookFacts) {
	if d.cfg.Webhooks == nil {
		return
	}
	f.err = callWithOneRetry(ctx, callTimeout, func(ctx context.Context) (err error) {
		f.health, err = d.cfg.Webhooks(ctx)
		return err
	})
}

func checkWebhooks(f *facts) verdict {
	if f.storeErr != nil {
		return verdict{err: errNoStore}
	}
	const logCommand = "journalctl -u forgeyard-authority --grep webhook"
	v := verdict{public: true, err: f.webhooks.err, summary: "Checked " + formatCount(len(f.webhooks.health), "webhook") + "."}
	for _, h := range f.webhooks.health {
		switch {
		case h.Disabled:
			v.addFinding(Warning, "Webhook %s is disabled, because its receiver has responded with status 410.", h.Name).
				setAdvice("Correct url_file or remove the webhook, and reload. Events wait for a day.", logCommand)
		case h.Failures >= webhookFailures:
			v.addFinding(Warning, "Webhook %s has failed %d times in a row, and is %s behind: %s.", h.Name, h.Failures, formatDuration(h.Lag), h.Error).
				setAdvice("Repair the receiver, or correct url_file and reload. Events are retried for a day.", logCommand)
		case h.Lag > webhookLag:
			v.addFinding(Warning, "Webhook %s is %s behind.", h.Name, formatDuration(h.Lag)).
				setAdvice("Check whether the receiver is slow or limits its rate, or send it fewer events.", logCommand)
		case h.Took > slowWebhook && h.Now.Sub(h.DeliveredAt) < slowWebhookShownFor:
			v.addFinding(Warning, "The receiver of webhook %s took %s to respond.", h.Name, formatDuration(h.Took)).
				setAdvice("Let the receiver respond before it processes a message. After 15s, the message is sent again.", logCommand)
		}
		if age := h.Now.Sub(h.DroppedAt); age < droppedShownFor {
			v.addFinding(Warning, "Webhook %s dropped an event %s ago: %s.", h.Name, formatDuration(age), h.DropReason).
				setAdvice("Find the dropped events in the log.", logCommand)
		}
	}
	return v
}
