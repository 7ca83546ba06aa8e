package main

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
)

// service is what the story deploys to. It knows nothing of leases, and accepts every write.
type service struct {
	mu       sync.Mutex
	live     string
	releases map[string]bool
	writes   int
}

func newService() *service { return &service{releases: map[string]bool{}} }

// ServeHTTP stores a release and makes it live (PUT), or deletes all releases but one (DELETE).
func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r.Method {
	case http.MethodPut:
		s.live = string(body)
		s.releases[s.live] = true
	case http.MethodDelete:
		keep := r.URL.Query().Get("keep")
		maps.DeleteFunc(s.releases, func(name string, _ bool) bool { return name != keep })
	default:
		http.Error(w, "must be PUT or DELETE", http.StatusMethodNotAllowed)
		return
	}
	s.writes++
	w.WriteHeader(http.StatusNoContent)
}

func (s *service) countWrites() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writes
}

// describeReleases says which release is live, and what has become of another one.
func (s *service) describeReleases(other string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.releases[other] {
		return fmt.Sprintf("prod runs %s", s.live)
	}
	return fmt.Sprintf("prod runs %s, and %s is deleted", s.live, other)
}
