package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestDuringAResetTheHolderIsTheHookAndNotTheFinishedJob(t *testing.T) {
	t.Parallel()
	b := setup(t, withHook)
	key, l := b.own()
	job := lease.Summary{Lease: l.ID, Holder: lease.Holder{Kind: lease.HolderRun, ID: "ui-tests"}, Origin: lease.Origin{By: "nightly"}}
	reportedHolder := func(code lease.Code, changes ...change) lease.Summary {
		request := b.ask(changes...)
		r := b.reply(b.next(acquires), code, nil)
		r.Answer.Holder = new(job)
		b.step(r)
		return *b.told[request].Successor
	}
	require.Equal(t, job, reportedHolder(lease.Busy, impatient))

	b.step(node.Release{Hold: key})
	hook := lease.Summary{Lease: l.ID, Holder: node.ResetHookHolder()}
	require.Equal(t, hook, reportedHolder(lease.Busy, impatient))
	require.Equal(t, hook, reportedHolder(lease.Queued))
}
