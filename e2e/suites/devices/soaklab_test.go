package devices_test

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// soakLab has three phones, two hosts with the hook of the guide, and a third without it.
type soakLab struct {
	*lab
	phones   []*soakPhone
	hosts    []*cluster.Sidecar
	messages chan string // of the webhook

	mu      sync.Mutex
	isDown  map[int]bool // by index in hosts
	running map[*soakJob]bool
	ended   []*soakJob
}

// soakJob is one `forgeyard run`. It is never repeated.
type soakJob struct {
	name      string
	host      int
	cmd       *exec.Cmd
	out, log  bytes.Buffer
	wasKilled bool // with its host
	queuedAt  time.Time
	endedAt   time.Time
	err       error
}

func startSoakLab(t *testing.T) *soakLab {
	s := &soakLab{messages: make(chan string, 1000), isDown: map[int]bool{}, running: map[*soakJob]bool{}}
	var devices []map[string]any
	for n := 1; n <= 3; n++ {
		host := fmt.Sprint("127.0.0.", n+1)
		s.phones = append(s.phones, startSoakPhone(t, fmt.Sprint("P8-", n), host+":5555"))
		devices = append(devices, phoneEntry(n, "host", host))
	}
	s.lab = startLab(t, cluster.Serving{}, devices...)
	s.addWebhook()
	s.saveGuideScript("ui-tests.sh")
	s.saveGuideScript("reset-device.sh")
	hook := cluster.Cleaning{
		Match:   "acme/device:*",
		Timeout: 2 * time.Minute,
		Every:   10 * time.Second,
		Command: []string{"/usr/bin/env", "HOME=" + s.Dir, "TMPDIR=" + s.Dir, "/bin/sh", filepath.Join(s.Dir, "reset-device.sh")},
	}
	s.hosts = []*cluster.Sidecar{s.startHost("lab-1", hook), s.startHost("lab-2", hook), s.startHost("no-hook")}
	return s
}

// addWebhook subscribes to all events. It restarts the authority, so that no event comes before the reload.
func (s *soakLab) addWebhook() {
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.messages <- string(body)
	}))
	s.t.Cleanup(receiver.Close)
	urlFile, secretFile := filepath.Join(s.Dir, "webhook.url"), filepath.Join(s.Dir, "webhook.key")
	require.NoError(s.t, os.WriteFile(urlFile, []byte(receiver.URL), 0o600))
	require.NoError(s.t, os.WriteFile(secretFile, []byte(base64.StdEncoding.EncodeToString([]byte(rand.Text()))), 0o600))
	webhook := map[string]any{"name": "on-call", "scopes": []string{"*"}, "url_file": urlFile, "secret_file": secretFile}
	require.NoError(s.t, s.Authority.Reconfigure("webhooks", []any{webhook}))
	require.NoError(s.t, s.Authority.Stop())
	require.NoError(s.t, s.Authority.Resurrect(s.t.Context()))
}

// startHost starts a sidecar with the session of an installed one.
func (s *soakLab) startHost(name string, hooks ...cluster.Cleaning) *cluster.Sidecar {
	return s.StartSidecar(cluster.SidecarConfig{
		Node:      name,
		Cleaning:  hooks,
		More:      map[string]any{"session": map[string]any{"grace": "2m"}},
		Providers: []cluster.Provider{{Name: "adb", URL: "tcp://{labels.host}:5555", Scopes: []string{"acme/device:*"}}},
	})
}

// startSoakJob gives the job to the next host if that one is down, as a CI system does.
func (s *soakLab) startSoakJob(name string, host int, labels string) *soakJob {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.isDown[host] {
		host = (host + 1) % len(s.hosts)
	}
	j := &soakJob{name: name, host: host, queuedAt: time.Now()}
	j.cmd = s.JobCommand(s.hosts[host], "run", "--any", labels, "--wait", "10m", "--", "bash", "-c", soakScript, name)
	j.cmd.Stdout, j.cmd.Stderr = &j.out, &j.log
	j.err = j.cmd.Start()
	if j.err == nil {
		s.running[j] = true
	}
	return j
}

func (s *soakLab) awaitEnd(j *soakJob) {
	if j.err == nil {
		j.err = j.cmd.Wait()
	}
	j.endedAt = time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.running, j)
	s.ended = append(s.ended, j)
}

func (s *soakLab) countEndedJobs() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.ended)
}

// hasJobAtWork reports whether a running job of one of the hosts has put its data on one of the phones.
func (s *soakLab) hasJobAtWork(hosts []int, phones ...*soakPhone) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for j := range s.running {
		for _, p := range phones {
			if slices.Contains(hosts, j.host) && p.hasFile(j.name) {
				return true
			}
		}
	}
	return false
}

// killHost kills a sidecar and its runs, also those that wait.
func (s *soakLab) killHost(host int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isDown[host] = true
	_ = s.hosts[host].Kill() // it reports the signal
	for j := range s.running {
		if j.host == host {
			j.wasKilled = true
			_ = j.cmd.Process.Kill() // it may have ended
		}
	}
}

func (s *soakLab) restartHost(host int) error {
	err := s.hosts[host].Restart(s.t.Context())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isDown[host] = err != nil
	return err
}
