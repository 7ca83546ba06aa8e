package cache

import "github.com/forgeyard/concurrency/shared/scope"

// Waiting is a request of this process in the authority's queues. The next process cancels
// it.
type Waiting struct {
	Request string        `json:"request"`
	Scopes  []scope.Scope `json:"scopes"`
}

// PutWaiting stores a request.
func (c *Cache) PutWaiting(w Waiting) error { return c.put(bucketWaiting, w.Request, w) }

// DeleteWaiting forgets one.
func (c *Cache) DeleteWaiting(request string) error {
	return c.remove(bucketWaiting, request)
}

// Waiting returns every request.
func (c *Cache) Waiting() ([]Waiting, error) {
	return all[Waiting](c, bucketWaiting, "request")
}
