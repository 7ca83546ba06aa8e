package uplink

import "google.golang.org/grpc/status"

// isOlderTokenRefusal recognizes all that an authority without join rules (0.2 and earlier) says
// about a token.
func isOlderTokenRefusal(st *status.Status) bool {
	return st.Message() == "store: join token unknown, spent or expired"
}
