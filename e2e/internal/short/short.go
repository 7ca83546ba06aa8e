package short

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

// ExitIfSet ends the test program with success if it has the flag -short. Call it from TestMain.
func ExitIfSet() {
	flag.Parse()
	if testing.Short() {
		fmt.Println("skipped with -short: `make help` lists the target that runs these tests")
		os.Exit(0)
	}
}
