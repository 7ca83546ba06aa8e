package dockerapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// KillTimeout is how long an engine may take to end a container. It is below the default of settle_timeout.
const KillTimeout = 15 * time.Second

// maxResponseBytes bounds the description of a container.
const maxResponseBytes = 4 << 20

// ErrStillRunning says that a container runs although the engine has accepted the kill.
var ErrStillRunning = errors.New("it has survived the kill")

// StatusError is a response that is neither a success nor 404.
type StatusError struct{ Status int }

func (e *StatusError) Error() string {
	return fmt.Sprintf("the engine responded with %d %s", e.Status, http.StatusText(e.Status))
}

// Client calls one engine.
type Client struct{ transport *http.Transport }

// Dialer connects to an engine.
type Dialer func(context.Context) (net.Conn, error)

// NewClient calls dial for the first call, and again only if the engine has closed that connection.
func NewClient(dial Dialer) *Client {
	dialContext := func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }
	return &Client{&http.Transport{DialContext: dialContext, MaxConnsPerHost: 1}}
}

// Close closes the connection.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// State is what the engine says of a process.
type State struct {
	IsGone    bool // the engine does not know it, as after the end of `docker run --rm`
	IsRunning bool
	Start     string // changes when it is started. For an exec, podman changes it back at the end
	CanRemove bool   // podman sets it at the end of an exec

	ContainerID   string // in full
	ContainerName string // empty for an exec
}

// Inspect returns the state of a process.
func (c *Client) Inspect(ctx context.Context, p Process) (State, error) {
	if p.IsExec {
		return c.inspectExec(ctx, p.ID)
	}
	var container struct {
		ID, Name string
		State    struct {
			Running   bool
			StartedAt string
		}
	}
	isFound, err := c.sendRequest(ctx, http.MethodGet, "/containers/"+url.PathEscape(p.ID)+"/json", &container)
	if err != nil {
		return State{}, err
	}
	return State{
		IsGone:        !isFound,
		IsRunning:     container.State.Running,
		Start:         container.State.StartedAt,
		ContainerID:   container.ID,
		ContainerName: strings.TrimPrefix(container.Name, "/"),
	}, nil
}

func (c *Client) inspectExec(ctx context.Context, id string) (State, error) {
	var exec struct {
		Running     bool
		CanRemove   bool
		Pid         int
		ContainerID string
	}
	isFound, err := c.sendRequest(ctx, http.MethodGet, "/exec/"+url.PathEscape(id)+"/json", &exec)
	if err != nil {
		return State{}, err
	}
	return State{
		IsGone:      !isFound,
		IsRunning:   exec.Running,
		Start:       strconv.Itoa(exec.Pid),
		CanRemove:   exec.CanRemove,
		ContainerID: exec.ContainerID,
	}, nil
}

// Kill sends SIGKILL to a container. It returns nil if that does not run afterwards, for whatever reason. The API
// has no such call for an exec.
func (c *Client) Kill(ctx context.Context, id string) error {
	// The engine responds after the exit, or with 409 if the container does not run.
	_, killErr := c.sendRequest(ctx, http.MethodPost, "/containers/"+url.PathEscape(id)+"/kill", nil)
	state, err := c.Inspect(ctx, Process{ID: id})
	switch {
	case err == nil && !state.IsRunning:
		return nil
	case killErr != nil:
		return killErr
	case err != nil:
		return err
	}
	return ErrStillRunning
}

// KillIfRunning is Kill for a caller that has no client. It takes at most KillTimeout.
func KillIfRunning(ctx context.Context, dial Dialer, id string) (wasKilled bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, KillTimeout)
	defer cancel()
	c := NewClient(dial)
	defer c.Close()
	state, err := c.Inspect(ctx, Process{ID: id})
	if err != nil || !state.IsRunning {
		return false, err
	}
	err = c.Kill(ctx, id)
	return err == nil, err
}

// sendRequest decodes the response into result, unless that is nil. A path without a version suits every engine.
func (c *Client) sendRequest(ctx context.Context, method, path string, result any) (isFound bool, _ error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://engine"+path, nil)
	if err != nil {
		return false, err
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes)) // only then is the connection kept
	switch {
	case err != nil:
		return false, err
	case response.StatusCode == http.StatusNotFound:
		return false, nil
	case response.StatusCode >= http.StatusMultipleChoices:
		return false, &StatusError{response.StatusCode}
	case result == nil:
		return true, nil
	}
	return true, json.Unmarshal(body, result)
}
