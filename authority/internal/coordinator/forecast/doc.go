// Package forecast says what stands in the way of the jobs of a scope, when each obstacle ends, and what then
// happens to each job. [Of] decides that, and the methods that begin with Describe put it into sentences. Pages,
// commands and the API only print them.
//
// A forecast assumes that nobody acts: no operator decides, no new request arrives, a silent node stays silent,
// and only a job that already waits uses a keep or a reservation. No decision depends on a forecast.
//
// One simulation gives each start. It goes through the ends of holders, keeps and reservations in order of time, and
// serves the queue as the engine does. A result is certain only if it is the same however long running jobs take.
//
// The package reads no store and no clock. Its sentences name no scope, so a user who reads the scope may read them.
//
// To test it against the engine and the pages:
//
//	go test ./authority/internal/dashboard -run TestForecast
package forecast
