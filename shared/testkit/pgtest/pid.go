package pgtest

// PID returns the process id of the postmaster. The other processes of the server are its children.
func (s *Server) PID() int { return s.cmd.Process.Pid }
