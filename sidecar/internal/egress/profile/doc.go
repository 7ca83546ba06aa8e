// Package profile describes known kinds of providers. Each kind has a file in providers/
// that lists its operations, how safe they are to retry, and the source of each fact.
//
// # Guarantees
//
//   - Every fact has a source in its file, and a request in testdata matches every route
//     (TestEveryFactHasASource, TestProvidersReadRequests).
//   - A file that breaks the rules of package route is refused with the field and the value
//     (TestAWrongFileIsRefusedByFieldAndValue).
//
// No provider documents how long it may work on a request. The windows of probes are
// therefore chosen here, longer than the longest known time.
//
// # Sources
//
// The key sources of a file gives a short name to each document. A document is a URL of the
// provider, or a repository and a file of its source code. A remark in brackets can follow:
//
//	sources:
//	  pulls: https://docs.github.com/en/rest/pulls/pulls#merge-a-pull-request
//	  client: cli/cli api/queries_pr.go (encodes the slash of a branch)
//
// Each route and each fact of the file names its documents in the key source, with commas
// between them: "source: pulls, client". A token, precondition or probe without a source has
// that of its route. `forgeyard-sidecar check-config --explain` prints them.
//
// Not guaranteed: that an installation behaves as its documentation says. The routes of the
// sidecar's configuration take precedence over those of a profile.
package profile
