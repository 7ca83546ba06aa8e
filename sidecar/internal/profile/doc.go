// Package profile describes known kinds of providers. Each kind has a file in providers/
// that lists its operations, how safe they are to repeat, and the source of each fact.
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
// A source says where to look a fact up. These sources were read when the files were
// written: git, npm, oci, stripe and terraform; of github merging and contents, of gitlab
// merging and files, of kubernetes updates, eviction and limits, of s3 the conditions, of
// vault kv and transit. The other facts are common knowledge.
//
// Not promised: that an installation behaves as its documentation says. The routes of the
// sidecar's configuration take precedence over those of a profile.
package profile
