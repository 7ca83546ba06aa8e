package storetest

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
)

func commandCases() []Case {
	return []Case{
		{"command/result is stored with its digest and replayed", testCommandResultIsReplayed},
		{"command/survives a reopen of the store (FC55)", testCommandSurvivesReopen},
		{"command/one id of two principals is two commands", testCommandIDIsPerPrincipal},
		{"command/FC95 a twin waits and is shown the first result", testDuplicateCommandWaits},
		{"command/a rolled back id is free again", testRolledBackCommandIDIsFree},
	}
}

// runCommandOrReplay runs one command whose result is text. It returns the stored result if the
// command was replayed.
func runCommandOrReplay(t testing.TB, s store.Store, c store.Command, text string) (replayed *store.Stored) {
	t.Helper()
	err := s.Transact(t.Context(), store.Batch{Commands: []store.Command{c}}, func(l store.Loaded) (store.Changes, error) {
		if old, ok := l.Replayed[0]; ok {
			replayed = &old
			return store.Changes{}, nil
		}
		return store.Changes{Results: map[int][]byte{0: []byte(text)}}, nil
	})
	require.NoError(t, err)
	return replayed
}

func testCommandResultIsReplayed(t *testing.T, b *Bench) {
	c := b.newCommand()
	require.Nil(t, runCommandOrReplay(t, b.Store, c, "one"))
	again := runCommandOrReplay(t, b.Store, c, "two")
	require.NotNil(t, again)
	require.Equal(t, "one", string(again.Result))
	require.Equal(t, c.Digest, again.Digest)
}

func testCommandSurvivesReopen(t *testing.T, b *Bench) {
	c := b.newCommand()
	require.Nil(t, runCommandOrReplay(t, b.Store, c, "one"))
	again := runCommandOrReplay(t, b.DB.Open(t), c, "two")
	require.NotNil(t, again)
	require.Equal(t, "one", string(again.Result))
}

func testCommandIDIsPerPrincipal(t *testing.T, b *Bench) {
	c := b.newCommand()
	require.Nil(t, runCommandOrReplay(t, b.Store, c, "one"))
	c.Principal = "somebody else"
	require.Nil(t, runCommandOrReplay(t, b.Store, c, "two"))
}

func testDuplicateCommandWaits(t *testing.T, b *Bench) {
	c := b.newCommand()
	batch := store.Batch{Commands: []store.Command{c}}
	var shown *store.Stored
	b.runContendingTransactions(t, batch, batch,
		func(store.Loaded) (store.Changes, error) {
			return store.Changes{Results: map[int][]byte{0: []byte("first")}}, nil
		},
		func(l store.Loaded) (store.Changes, error) {
			if old, ok := l.Replayed[0]; ok {
				shown = &old
			}
			return store.Changes{}, nil
		})
	require.NotNil(t, shown, "the twin was run as if it were new")
	require.Equal(t, "first", string(shown.Result))
}

func testRolledBackCommandIDIsFree(t *testing.T, b *Bench) {
	c := b.newCommand()
	no := errors.New("no")
	err := b.Store.Transact(t.Context(), store.Batch{Commands: []store.Command{c}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{}, no
	})
	require.ErrorIs(t, err, no)
	require.Nil(t, runCommandOrReplay(t, b.Store, c, "one"))
}
