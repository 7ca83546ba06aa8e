package main

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: libraries kubernetes|controller|s3|github|stripe CALL, or libraries version MODULE")
		os.Exit(2)
	}
	result, err := run(context.Background(), os.Args[1], os.Args[2])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(result)
}

func run(ctx context.Context, library, call string) (string, error) {
	switch library {
	case "kubernetes":
		return callKubernetes(ctx, call)
	case "controller":
		return "", runController(ctx, call)
	case "s3":
		return callS3(ctx, call)
	case "github":
		return callGitHub(ctx, call)
	case "stripe":
		return callStripe(ctx, call)
	case "version":
		return moduleVersion(call)
	}
	return "", fmt.Errorf("library %q: must be kubernetes, controller, s3, github or stripe", library)
}

func moduleVersion(module string) (string, error) {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, dep := range info.Deps {
			if dep.Path == module {
				return dep.Version, nil
			}
		}
	}
	return "", fmt.Errorf("module %q: is not part of this program", module)
}

// requiredEnv returns a variable of the environment, or an error if it is empty.
func requiredEnv(name string) (string, error) {
	if value := os.Getenv(name); value != "" {
		return value, nil
	}
	return "", fmt.Errorf("%s: must be set", name)
}

func unknownCallError(call string) error { return fmt.Errorf("call %q: is unknown", call) }
