// Package dockerapi has the few calls of Docker's Engine API with which a container ends together with its
// lease. Podman serves the same API. Package forward follows the containers of a job, and package confine
// kills them if the sidecar has died.
//
// # Guarantees
//
//   - ParseAttach finds the requests of `docker run` and `docker exec`, and none of their detached forms
//     (TestParseAttach).
//   - A Client keeps its connection between calls, so it works on when it can dial no more
//     (TestClient_KeepsItsConnection).
//   - Kill succeeds only if the engine says that the container no longer runs (TestKill_FailsWhileTheContainerRuns).
//
// # Not guaranteed
//
// That a request is found if its client writes the head in several parts.
package dockerapi
