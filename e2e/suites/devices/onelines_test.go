package devices_test

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func TestOneLineCommands_ArriveInOrder(t *testing.T) {
	t.Parallel()
	const commands = 100
	script := fmt.Sprintf(`for i in $(seq %d); do echo $i >"/dev/tcp/${FORGEYARD_ADDR_POWER/://}"; done`, commands)
	for _, fence := range []string{"--lock-only", "--confine"} {
		t.Run(fence, func(t *testing.T) {
			if fence == "--confine" {
				exectest.NeedNamespaces(t)
			}
			outlet, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer outlet.Close()
			arrived := make(chan string, commands)
			go serveOutlet(outlet, arrived)
			l := startLab(t, cluster.Serving{}, phoneEntry(1))
			power := cluster.Provider{Name: "power", URL: "tcp://" + outlet.Addr().String()}
			node := l.startNode(cluster.SidecarConfig{Node: "lab", Providers: []cluster.Provider{power}})

			l.runForgeyard(node, 0, "run", fence, "--any", "model=pixel8", "--wait", "1m", "--", "bash", "-ec", script)
			for i := 1; i <= commands; i++ {
				require.Equal(t, fmt.Sprint(i), <-arrived)
			}
		})
	}
}

// serveOutlet takes one connection at a time, and responds to each as the shipped outlet does.
func serveOutlet(outlet net.Listener, arrived chan<- string) {
	for {
		c, err := outlet.Accept()
		if err != nil {
			return
		}
		command, _ := io.ReadAll(c) // the test finds what is missing
		arrived <- strings.TrimSpace(string(command))
		_, _ = io.WriteString(c, "ok\n") // the caller has left
		c.Close()
	}
}
