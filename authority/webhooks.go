package authority

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/webhook"
	"github.com/forgeyard/concurrency/shared/conffile"
)

// partWebhooks names the webhooks in the logs and metrics of a reload.
const partWebhooks = "webhooks"

func (a *Authority) newWebhookSender(core *coordinator.Core) *webhook.Sender {
	cfg := webhook.Config{Core: core, Site: a.cfg.Site.Name, Log: a.log.Named("webhooks")}
	if a.cfg.Dashboard.Enabled {
		cfg.DashboardURL = "https://" + core.Config().Replica
		if u, ok := parseHTTPSOrigin(a.cfg.Dashboard.URL); ok {
			cfg.DashboardURL = u.String()
		}
	}
	return webhook.New(cfg)
}

// applyWebhooks also reads the files with the URLs and keys again.
func (r *rights) applyWebhooks(ctx context.Context, cfg Config) (changed bool, err error) {
	var p conffile.Problems
	endpoints := webhook.LoadEndpoints(cfg.Webhooks, &p)
	if err := p.Err(); err != nil {
		return false, err
	}
	return r.webhooks.ReplaceEndpoints(ctx, endpoints)
}
