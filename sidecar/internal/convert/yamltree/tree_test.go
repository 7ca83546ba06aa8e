package yamltree_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

func parse(text string) ([]*yamltree.Node, error) {
	return yamltree.Parse(plan.File{Name: "f", Text: []byte(text)})
}

func TestMergedKeysKeepTheirLineAndTheirText(t *testing.T) {
	t.Parallel()
	docs, err := parse("a: &a {x: 0042, y: a}\nb: &b {x: b, z: b}\nc:\n  y: c\n  <<: [*a, *b]\n")
	require.NoError(t, err)
	c := docs[0].Get("c")
	require.Equal(t, []string{"0042", "c", "b"}, []string{c.Get("x").Text(), c.Get("y").Text(), c.Get("z").Text()})
	require.Equal(t, []int{1, 4, 2}, []int{c.Get("x").At.Line, c.Get("y").At.Line, c.Get("z").At.Line})
	require.False(t, c.Get("missing", "below").Exists())
}

func TestAliasesCannotBlowAFileUp(t *testing.T) {
	t.Parallel()
	text := "a0: &a0 [x]\n"
	for i := range 40 {
		text += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d, *a%[2]d]\n", i+1, i)
	}
	_, err := parse(text)
	require.ErrorContains(t, err, "more than 500000 values when its aliases are expanded")
	_, err = parse("a: &a [*a]")
	require.ErrorContains(t, err, "f:1: values are nested more than 100 deep")
}
