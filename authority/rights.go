package authority

import (
	"context"
	"fmt"
	"reflect"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/quota"
	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/authority/internal/join"
	"github.com/forgeyard/concurrency/authority/internal/webhook"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/conffile"
)

// The parts of the rights. A reload applies each one by itself, so that a mistake in a quota
// does not keep a removed token alive.
const (
	partRoles   = "roles"
	partQuotas  = "quotas"
	partJoin    = "join"
	partDevices = "devices"
)

// rights puts roles, join rules, quotas, devices and webhooks in force. Only one goroutine at a time may call its methods.
type rights struct {
	users   *access.Users
	nodes   *access.Nodes
	join    *join.Rules
	limiter *quota.Limiter
	log     *zap.Logger
	reloads *prometheus.CounterVec
	stale   *prometheus.GaugeVec

	replaceDevices func(context.Context, []*inventory.Device) // set when the replica is assembled
	webhooks       *webhook.Sender                            // likewise

	roles     roles // in force
	quotas    quota.Config
	joinRules []join.Rule
	devices   []inventory.Entry
}

func (a *Authority) newRights(s store.Store) (*rights, error) {
	usages, ok := s.(store.Usages)
	if !ok {
		return nil, fmt.Errorf("store %s cannot list what is held", a.cfg.Store.Kind)
	}
	f, log := promauto.With(a.registry), a.log.Named("rights")
	r := &rights{
		users: a.users, nodes: &access.Nodes{}, join: join.NewRules(a.clock, log), limiter: quota.New(usages, a.clock, log, a.registry), log: log,
		reloads: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_rights_reloads_total", Help: "Reloads of the roles, the join rules, the quotas, the devices and the webhooks, by result.",
		}, []string{"part", "result"}),
		stale: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "forgeyard_rights_refused", Help: "1 if the last reload rejected the new roles, join rules, quotas, devices or webhooks; the former ones stay in force.",
		}, []string{"part"}),
	}
	r.stale.WithLabelValues(partRoles)
	r.stale.WithLabelValues(partQuotas)
	r.stale.WithLabelValues(partJoin)
	r.stale.WithLabelValues(partDevices)
	r.stale.WithLabelValues(partWebhooks)
	return r, nil
}

// applyInitial puts the rights of a valid configuration in force.
func (r *rights) applyInitial(ctx context.Context, cfg Config) error {
	if _, err := r.applyRoles(cfg); err != nil {
		return err
	}
	if _, err := r.applyJoinRules(cfg); err != nil {
		return err
	}
	if _, err := r.applyDevices(ctx, cfg); err != nil {
		return err
	}
	if _, err := r.applyWebhooks(ctx, cfg); err != nil {
		return err
	}
	_, err := r.applyQuotas(ctx, cfg)
	return err
}

func (r *rights) reload(ctx context.Context, cfg Config) {
	changed, err := r.applyRoles(cfg)
	r.reportReloadResult(partRoles, changed, err)
	changed, err = r.applyJoinRules(cfg)
	r.reportReloadResult(partJoin, changed, err)
	changed, err = r.applyQuotas(ctx, cfg)
	r.reportReloadResult(partQuotas, changed, err)
	changed, err = r.applyDevices(ctx, cfg)
	r.reportReloadResult(partDevices, changed, err)
	changed, err = r.applyWebhooks(ctx, cfg)
	r.reportReloadResult(partWebhooks, changed, err)
}

// reportUnreadableConfig reports that a reload could not read the configuration.
func (r *rights) reportUnreadableConfig(err error) {
	r.reportReloadResult(partRoles, false, err)
	r.reportReloadResult(partJoin, false, err)
	r.reportReloadResult(partQuotas, false, err)
	r.reportReloadResult(partDevices, false, err)
	r.reportReloadResult(partWebhooks, false, err)
}

func (r *rights) applyRoles(cfg Config) (changed bool, err error) {
	var p conffile.Problems
	next := cfg.readRoles(&p)
	if err := p.Err(); err != nil || reflect.DeepEqual(next, r.roles) {
		return false, err
	}
	if err := r.users.Replace(next.People); err != nil {
		return false, err
	}
	r.nodes.Replace(next.Nodes)
	r.roles = next
	return true, nil
}

func (r *rights) applyJoinRules(cfg Config) (changed bool, err error) {
	var p conffile.Problems
	cfg.validateJoin(&p)
	if err := p.Err(); err != nil || reflect.DeepEqual(cfg.Join, r.joinRules) {
		return false, err
	}
	r.join.Replace(cfg.Join)
	r.joinRules = cfg.Join
	return true, nil
}

func (r *rights) applyQuotas(ctx context.Context, cfg Config) (changed bool, err error) {
	var p conffile.Problems
	addProblems(&p, "", cfg.Quotas.Problems())
	if err := p.Err(); err != nil || reflect.DeepEqual(cfg.Quotas, r.quotas) {
		return false, err
	}
	r.limiter.Replace(ctx, cfg.Quotas)
	r.quotas = cfg.Quotas
	return true, nil
}

func (r *rights) reportReloadResult(part string, changed bool, err error) {
	result, stale, name := "unchanged", 0.0, part
	if part == partJoin {
		name = "join rules"
	}
	switch {
	case err != nil:
		result, stale = "refused", 1
		r.log.Error("the new "+name+" are invalid: the present ones stay in force", zap.Error(err))
	case changed:
		result = "applied"
		r.log.Info("new " + name + " are in force")
	}
	r.stale.WithLabelValues(part).Set(stale)
	r.reloads.WithLabelValues(part, result).Inc()
}
