package accept

import "net"

// Serve calls serve for each connection in a goroutine of its own, and then closes the connection. It blocks
// until the listener is closed.
func Serve(listener net.Listener, serve func(net.Conn)) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			serve(conn)
		}()
	}
}
