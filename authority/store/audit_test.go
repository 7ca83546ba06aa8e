package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease/auditaction"
)

func TestFreezeOverriddenKeepsItsReleasedText(t *testing.T) {
	assert.Equal(t, store.FreezeOverridden, auditaction.FreezeOverridden)
}
