package doctor

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/monitor/webhook"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func webhookFaults() []fault {
	now := time.Now()
	plant := func(lag time.Duration, status webhook.Status) func(*bench) {
		return func(b *bench) {
			b.doctor.cfg.Webhooks = func(context.Context) ([]webhook.Health, error) {
				recovered := webhook.Status{Failures: 1, Took: time.Minute, DeliveredAt: now.Add(-time.Hour), DroppedAt: now.Add(-2 * time.Hour)}
				return []webhook.Health{{Name: "pager", Now: now, Status: recovered}, {Name: "chat", Now: now, Lag: lag, Status: status}}, nil
			}
		}
	}
	return []fault{
		{"a dead receiver", "webhooks", Warning, "chat has failed 2 times in a row", plant(time.Second, webhook.Status{Failures: 2, Error: "connection refused"})},
		{"a receiver that is gone", "webhooks", Warning, "chat is disabled", plant(0, webhook.Status{Disabled: true})},
		{"a slow receiver", "webhooks", Warning, "chat took 8s", plant(0, webhook.Status{Took: 8 * time.Second, DeliveredAt: now})},
		{"a webhook that lags", "webhooks", Warning, "chat is 5m behind", plant(5*time.Minute, webhook.Status{})},
		{"a dropped event", "webhooks", Warning, "ago: too old", plant(0, webhook.Status{DroppedAt: now.Add(-time.Minute), DropReason: "too old"})},
	}
}

func TestBlockedScopesHaveABoundedNumberOfSeries(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	gauge := newBlockedScopeGauge(reg)
	update := func(f *facts) map[string]string {
		f.policyInForce = func(lease.Record) lease.Policy { return lease.Policy{} }
		f.hasResetHook = func(scope.Scope) bool { return false }
		gauge.updateFromFacts(f)
		families, err := reg.Gather()
		require.NoError(t, err)
		states := map[string]string{}
		for _, m := range families[0].GetMetric() {
			states[m.GetLabel()[0].GetValue()] = m.GetLabel()[1].GetValue()
		}
		return states
	}
	f := &facts{}
	for i := range 3 * maxBlockedScopeSeries {
		sc, err := scope.Parse(fmt.Sprint("acme/environment:preview-", i))
		require.NoError(t, err)
		f.Scopes = append(f.Scopes, lease.Record{Scope: sc, State: lease.Blocked})
	}
	for i := range maxBlockedScopeSeries { // they displace no other scope, although their queues are longer
		sc, err := scope.Parse(fmt.Sprint("acme/device:board-", i))
		require.NoError(t, err)
		f.Scopes = append(f.Scopes, lease.Record{Scope: sc, State: lease.Blocked, Queued: 2})
	}
	f.Scopes[299].Queued = 1
	got := update(f)
	require.Len(t, got, maxBlockedScopeSeries)
	require.Equal(t, "blocked", got["acme/environment:preview-299"])
	require.Equal(t, got, update(&facts{recordsErr: errNoStore}))

	f.Scopes = f.Scopes[:2]
	f.Scopes[0].State, f.Scopes[1].State = lease.Open, lease.Quarantined
	require.Equal(t, map[string]string{"acme/environment:preview-1": "quarantined"}, update(f))
}
