package localapi_test

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// A controller that can be killed is a process of its own: this binary again,
// told by the environment what to send to which socket. It prints what it
// gets, line by line, and ends with the response.
const (
	asController   = "FORGEYARD_TEST_SOCKET"
	controllerPath = "FORGEYARD_TEST_PATH"
	controllerBody = "FORGEYARD_TEST_BODY"
)

func TestMain(m *testing.M) {
	if socket := os.Getenv(asController); socket != "" {
		os.Exit(controller(socket))
	}
	if os.Getenv(asExitingProcess) != "" {
		exitFirstThread()
	}
	os.Exit(m.Run())
}

// asExitingProcess makes the test program stay as a killed process is for a moment: its first thread has
// exited, and others have not.
const asExitingProcess = "TEST_AS_EXITING_PROCESS"

func init() {
	if os.Getenv(asExitingProcess) != "" {
		runtime.LockOSThread() // TestMain then runs on the first thread
	}
}

func exitFirstThread() { _, _, _ = syscall.Syscall(syscall.SYS_EXIT, 0, 0, 0) }

func controller(socket string) int {
	resp, err := dial(socket).Post("http://sidecar"+os.Getenv(controllerPath), "application/json", strings.NewReader(os.Getenv(controllerBody)))
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		fmt.Println(lines.Text())
	}
	if resp.StatusCode != http.StatusOK {
		return 1
	}
	if os.Getenv(controllerPath) == "/v1/acquire" {
		select {} // until it is killed: the hold is bound to this process
	}
	return 0
}
