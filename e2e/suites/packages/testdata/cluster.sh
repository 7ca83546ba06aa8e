#!/usr/bin/env bash
# Runs a Kubernetes cluster of one node in the working directory, with the images in images/*.tar.
# It must be the first process of new PID, mount, UTS and IPC namespaces, in a network namespace that
# leads nowhere. It changes no kernel setting and no cgroup of the machine.
set -euo pipefail
[ $$ = 1 ] || { echo "cluster.sh: must be the first process of a PID namespace" >&2 && exit 2; }
node=$1

hide_machine() {
    local dir setting
    for dir in /run /var/lib /var/log /usr/libexec; do mount -t tmpfs none "$dir"; done
    # The settings of the network belong to its namespace, and stay writable.
    mount --bind /proc/sys/net /proc/sys/net
    mount --rbind /proc/sys /proc/sys
    mount -o remount,bind,ro /proc/sys
    awk '$2 ~ "^/sys" {print $2}' /proc/mounts | while read -r dir; do mount -o remount,bind,ro "$dir"; done
    # The kubelet insists on these values.
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        echo "${setting#*=}" >"/run/${setting//\//-}"
        mount --bind "/run/${setting//\//-}" "/proc/sys/${setting%=*}"
    done
    mount --make-rshared /
}

start() { "$@" >"$1.log" 2>&1 & }

start_control_plane() {
    openssl ecparam -name prime256v1 -genkey -noout -out accounts.pem
    echo 'test,test,1,system:masters' >tokens.csv
    start etcd --data-dir /run/etcd
    start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$node" --cert-dir certificates \
        --service-account-issuer "https://$node:6443" --service-account-key-file accounts.pem --service-account-signing-key-file accounts.pem \
        --token-auth-file tokens.csv --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP
    until kubectl get --raw /readyz >/dev/null 2>&1; do sleep 1; done
    kubectl create clusterrolebinding pods --clusterrole cluster-admin --group system:serviceaccounts
    start kube-scheduler --kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false
    # A test runs the controller that is left out, in pods.
    start kube-controller-manager --kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false --controllers '*,-replicationcontroller-controller' \
        --service-account-private-key-file accounts.pem --root-ca-file certificates/apiserver.crt
    start kube-proxy --kubeconfig "$KUBECONFIG" --hostname-override one \
        --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

start_containerd() {
    local image
    mkdir cni
    cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.88.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
    # shellcheck disable=SC2016 # the arguments of that script
    printf '#!/bin/sh\nexec runc --rootless=true "$@"\n' >runc-without-cgroups
    chmod +x runc-without-cgroups
    cat >containerd.toml <<END
version = 2
root = "/var/lib/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/job:1"
  disable_cgroup = true
  disable_apparmor = true
  restrict_oom_score_adj = true
  cni = {conf_dir = "$PWD/cni", bin_dir = "/usr/lib/cni"}
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    options = {BinaryName = "$PWD/runc-without-cgroups"}
END
    start containerd --config containerd.toml
    until ctr version >/dev/null 2>&1; do sleep 1; done
    for image in images/*.tar; do ctr --namespace k8s.io images import "$image"; done
    ctr --namespace k8s.io images tag docker.io/library/forgeyard:latest localhost/forgeyard:1
}

start_kubelet() {
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true}
cgroupsPerQOS: false
enforceNodeAllocatable: []
oomScoreAdj: 0
failSwapOn: false
resolvConf: ""
localStorageCapacityIsolation: false
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
END
    start kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --hostname-override one --node-ip "$node"
}

# add_volumes stands in for a provisioner.
add_volumes() {
    local n
    for n in 1 2 3 4 5 6; do
        mkdir -p "volumes/$n"
        kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$n}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  local: {path: "$PWD/volumes/$n"}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
    done
}

hide_machine
start_containerd
start_control_plane
start_kubelet
add_volumes
touch started
wait
