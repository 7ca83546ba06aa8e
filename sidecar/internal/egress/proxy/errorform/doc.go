// Package errorform writes a refusal of the sidecar as the provider would write an error. The
// client of that provider then prints the reason, and not only a status.
//
// A profile names its form in the key refusals:
//
//	kubernetes  a Status object                       kubectl, client-go
//	s3          an XML Error document                 aws, the AWS SDKs
//	git         plain text for git, else "message"    git, git-lfs
//	message     {"message": TEXT}                     gh, Octokit, glab
//	oci         {"errors": [{"code", "message"}]}     docker, crane, skopeo
//	vault       {"errors": [TEXT]}                    vault
//	npm         {"error": TEXT}                       npm
//	stripe      {"error": {"type", "message"}}        the Stripe SDKs
//	google      {"error": {"code", "message"}}        gcloud, Google's SDKs
//	terraform   {"ID": TEXT}, as of a foreign lock    terraform, tofu
//
// # Guarantees
//
//   - Each form has the code and the reason where its clients look for them
//     (TestEachFormHasTheReasonWhereItsClientLooks).
//   - Scripts that read the problem document (RFC 9457) go on working. Most forms only add members
//     to it. The first three replace it, and only for a request that looks like one of their
//     clients. A request that accepts application/problem+json gets the plain document
//     (TestAScriptStillReadsTheProblem).
//
// Not guaranteed: that a client prints what it gets. Most print nothing of the response to HEAD, git
// prints only that to its first request, and Terraform only that to a lock with status 423.
package errorform
