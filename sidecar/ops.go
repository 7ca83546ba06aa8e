package sidecar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/forgeyard/concurrency/shared/telemetry"
)

func (s *Sidecar) serveOps(ctx context.Context, l net.Listener) error {
	srv := &http.Server{Handler: telemetry.WithProfiles(telemetry.Handler(s.reg, s.checkReady), s.cfg.Profiling), ReadHeaderTimeout: 5 * time.Second}
	stopped := context.AfterFunc(ctx, func() { srv.Close() })
	defer stopped()
	if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve operators: %w", err)
	}
	return nil
}

// checkReady fails unless the journal and the disk work, and the authority has confirmed this node
// lately.
func (s *Sidecar) checkReady() error {
	if err := cmp.Or(s.journal.Err(), s.checkDiskSpace()); err != nil {
		return err
	}
	if st := s.keeper.Status(); st.State != "confirmed" {
		if st.Detail != "" {
			return fmt.Errorf("no connection to the authority: %s", st.Detail)
		}
		return fmt.Errorf("the session with the authority is %s", st.State)
	}
	return nil
}
