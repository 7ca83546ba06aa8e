package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

// The times of the election are the defaults of Kubernetes.
const (
	leaseDuration = 15 * time.Second
	renewDeadline = 10 * time.Second
	retryPeriod   = 2 * time.Second
)

// runController stands for the Lease kube-system/shop as $NAME. From its election on, it runs the shell script
// $DEPLOY again and again. It ends when it has given up the Lease, and the script has ended.
func runController(ctx context.Context, call string) error {
	if call != "deploy" && call != "deploy-and-recover" {
		return unknownCallError(call)
	}
	lock, err := newLeaseLock()
	if err != nil {
		return err
	}
	var deploying sync.WaitGroup
	defer deploying.Wait()
	work, stopWork := context.WithCancel(ctx)
	defer stopWork()
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock:          lock,
		LeaseDuration: leaseDuration,
		RenewDeadline: renewDeadline,
		RetryPeriod:   retryPeriod,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { deploying.Go(func() { repeatScript(work, os.Getenv("DEPLOY")) }) },
			OnStoppedLeading: func() {},
		},
	})
	if call == "deploy-and-recover" {
		renewWhileNamed(ctx, lock)
	}
	return errors.New("leaderelection lost")
}

func newLeaseLock() (*resourcelock.LeaseLock, error) {
	name, err := requiredEnv("NAME")
	if err != nil {
		return nil, err
	}
	config, err := loadKubeconfig()
	if err != nil {
		return nil, err
	}
	client, err := coordination.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	return &resourcelock.LeaseLock{
		LeaseMeta:  metav1.ObjectMeta{Namespace: "kube-system", Name: "shop"},
		Client:     client,
		LockConfig: resourcelock.ResourceLockConfig{Identity: name},
	}, nil
}

// repeatScript lets a script that has begun run to its end, as a graceful shutdown does.
func repeatScript(ctx context.Context, script string) {
	for ctx.Err() == nil {
		cmd := exec.Command("sh", "-c", script)
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		if err := cmd.Run(); err != nil {
			fmt.Println("deploy:", err)
		}
		time.Sleep(retryPeriod)
	}
}

// renewWhileNamed does what LeaderElectionConfig.Recovery does in client-go 0.38, which needs Go 1.27. It never
// creates the Lease, keeps its acquireTime, and returns only if the Lease is missing or names another holder.
func renewWhileNamed(ctx context.Context, lock resourcelock.Interface) {
	for ; ; time.Sleep(retryPeriod) {
		record, _, err := lock.Get(ctx)
		isTaken := err == nil && record.HolderIdentity != lock.Identity()
		if isTaken || apierrors.IsNotFound(err) {
			return
		}
		if err == nil {
			record.RenewTime = metav1.Now()
			err = lock.Update(ctx, *record)
		}
		if err != nil {
			fmt.Println("recover:", err)
		}
	}
}
