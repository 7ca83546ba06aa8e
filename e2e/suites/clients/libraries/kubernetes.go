package main

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	applycore "k8s.io/client-go/applyconfigurations/core/v1"
	typedcore "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// callKubernetes uses the typed client, which sends protobuf.
func callKubernetes(ctx context.Context, call string) (string, error) {
	maps, err := configMaps()
	if err != nil {
		return "", err
	}
	meta := metav1.ObjectMeta{Name: "plan", Labels: map[string]string{"tier": "web"}}
	web := metav1.ListOptions{LabelSelector: "tier=web"}
	switch call {
	case "create":
		return describePlan(maps.Create(ctx, &corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{"step": "one"}}, metav1.CreateOptions{}))
	case "generate":
		meta.Name, meta.GenerateName = "", "plan-"
		return describePlan(maps.Create(ctx, &corev1.ConfigMap{ObjectMeta: meta}, metav1.CreateOptions{}))
	case "update":
		return updateConfigMap(ctx, maps)
	case "patch":
		return describePlan(maps.Patch(ctx, "plan", types.MergePatchType, []byte(`{"data": {"step": "three"}}`), metav1.PatchOptions{}))
	case "apply":
		wanted := applycore.ConfigMap("plan", "default").WithData(map[string]string{"step": "four"})
		return describePlan(maps.Apply(ctx, wanted, metav1.ApplyOptions{FieldManager: "ci", Force: true}))
	case "watch":
		return firstEvent(ctx, maps, web)
	case "list":
		list, err := maps.List(ctx, web)
		if err != nil {
			return "", err
		}
		return fmt.Sprint("found ", len(list.Items)), nil
	case "delete":
		return "deleted", maps.Delete(ctx, "plan", metav1.DeleteOptions{})
	case "delete-all":
		return "deleted", maps.DeleteCollection(ctx, metav1.DeleteOptions{}, web)
	}
	return "", unknownCallError(call)
}

func loadKubeconfig() (*rest.Config, error) {
	file, err := requiredEnv("KUBECONFIG")
	if err != nil {
		return nil, err
	}
	loaded, err := clientcmd.LoadFromFile(file)
	if err != nil {
		return nil, err
	}
	return clientcmd.NewDefaultClientConfig(*loaded, nil).ClientConfig()
}

func configMaps() (typedcore.ConfigMapInterface, error) {
	config, err := loadKubeconfig()
	if err != nil {
		return nil, err
	}
	core, err := typedcore.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	return core.ConfigMaps("default"), nil
}

func updateConfigMap(ctx context.Context, maps typedcore.ConfigMapInterface) (string, error) {
	plan, err := maps.Get(ctx, "plan", metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	plan.Data["step"] = "two"
	return describePlan(maps.Update(ctx, plan, metav1.UpdateOptions{}))
}

func firstEvent(ctx context.Context, maps typedcore.ConfigMapInterface, of metav1.ListOptions) (string, error) {
	watch, err := maps.Watch(ctx, of)
	if err != nil {
		return "", err
	}
	defer watch.Stop()
	event := <-watch.ResultChan()
	plan, ok := event.Object.(*corev1.ConfigMap)
	if !ok {
		return "", fmt.Errorf("watch: received %v", event)
	}
	return describePlan(plan, nil)
}

func describePlan(plan *corev1.ConfigMap, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return plan.Name + " is at step " + plan.Data["step"], nil
}
