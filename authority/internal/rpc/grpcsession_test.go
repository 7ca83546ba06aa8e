package rpc_test

import (
	"strings"
	"testing"
)

// grpcPrefix begins the name of a subtest whose sidecars offer no direct stream.
const grpcPrefix = "grpc:"

func usesGRPCSessions(t *testing.T) bool { return strings.Contains(t.Name(), "/"+grpcPrefix) }

// Sidecars of earlier releases run their sessions on gRPC. These tests depend on the transport.
func TestSessionsWithoutADirectStream(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T){
		"stream rules":        TestStreamRules,
		"message limit":       TestAnOversizeMessageEndsTheStream,
		"flow control":        TestManyCommandsOfOneStreamAreAllAnswered,
		"unknown fields":      TestACommandOfANewerSidecarIsRefusedAndNotHalfUnderstood,
		"tenants":             TestI10_NodeNamesItsOwnTenantsOnly,
		"node list":           TestNodesAreListedWithTheirStateAndCertificate,
		"certificate renewal": TestI10_ARenewedCertificateIsOfTheIdentityThatAskedWhateverTheRequestNames,
		"certificate expiry":  TestAConnectionEndsWithTheCertificateThatOpenedIt,
		"revocation":          TestARevokedNodeIsRefusedEverywhereAndItsLeasesDrain,
		"force release":       TestFC90_ForceReleaseWithTheHolderAliveGrantsNobodyBeforeItHasApplied,
		"queued grant":        TestI9_TheNextOneIsToldAsSoonAsTheScopeIsReleased,
		"reconnect":           TestFC55_CommandIsAnsweredAlikeOnAnotherStream,
		"second instance":     TestFC06_SecondInstanceOfANodeWaits,
		"data loss":           TestHeartbeatAheadOfTheStoreMustRegisterAnew,
		"shutdown":            TestStopDoesNotWaitForAStalledStoreAfterItsTimeout,
	} {
		t.Run(grpcPrefix+name, test)
	}
}
