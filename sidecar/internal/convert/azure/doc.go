// Package azure reads `lockBehavior` and environments from Azure Pipelines.
//
// An environment with the check "Exclusive lock" admits one stage. The check is not in the file.
// `lockBehavior` says who runs next: all in order, or only the latest, which is the default. A stage
// with a name and a `lockBehavior` also locks itself. There, `runLatest` cancels only runs of the same
// branch. Sources: https://learn.microsoft.com/azure/devops/pipelines/process/approvals#exclusive-lock,
// and https://learn.microsoft.com/azure/devops/pipelines/yaml-schema/stages-stage
//
// Not guaranteed: templates inherit `lockBehavior`, but their parameters are not expanded.
// Locks on other resources, such as service connections, are not seen.
//
// To test it:
//
//	go test ./sidecar/internal/convert/...
package azure
