# shellcheck shell=bash
# Makes the guest a runner. It reads commands from the second serial port, runs each as root, and reports it as a step.
# shellcheck source=machine.sh
. /test/machine.sh

declare -A runs # the process id of each job's run

# The sh of BusyBox would run its own setpriv in as-sidecar.
start_sidecar() { # NODE [PROGRAM]
    HOME=/home/ci bash /test/as-sidecar ci "${2:-forgeyard-sidecar}" run --config "/nodes/$1/sidecar.yaml" >"/tmp/$1.sidecar.log" 2>&1 &
    await_sidecar "$1"
}

# Only this sidecar finds no hardware clock.
start_sidecar_without_clock() { # NODE
    unshare -m bash -c 'mount -t tmpfs none /sys/class/rtc && exec "$@"' bash \
        env HOME=/home/ci bash /test/as-sidecar ci forgeyard-sidecar run --config "/nodes/$1/sidecar.yaml" >"/tmp/$1.sidecar.log" 2>&1 &
    await_sidecar "$1"
}

# await_sidecar prints the status of the sidecar when that is ready.
await_sidecar() { # NODE
    as_user forgeyard sidecar status --socket "/nodes/$1/local.sock" --wait 100s
}

start_job() { # NODE JOB RUN_ARGUMENT...
    "${become_user[@]}" forgeyard run --socket "/nodes/$1/local.sock" --scope "acme/environment:$2" --wait 100s \
        "${@:3}" >"/tmp/$2.job.log" 2>&1 &
    runs[$2]=$!
}

# await_job prints the output of the job, and has the exit code of its run.
await_job() { # JOB
    local code=0
    wait "${runs[$1]}" || code=$?
    cat "/tmp/$1.job.log"
    rm "/tmp/$1.job.log"
    return "$code"
}

# hwclock can only write the time of the system, so a time zone supplies the difference.
set_hardware_clock() { # HOURS_AHEAD
    TZ=UTC$((-$1)) hwclock --systohc --localtime
}

cd /home/ci || exit
chown -R ci:ci /nodes
install_modules veth inet_diag tcp_diag udp_diag sch_ingress cls_bpf e1000
modprobe e1000
ip link set lo up
ip link set eth0 up
ip address add 10.0.2.15/24 dev eth0 # there is no default route, so the guest reaches only the loopback of the host

exec 3</dev/ttyS1
stty raw -echo <&3
step boot true
while read -r -u 3 command; do
    step command eval "$command" 3<&-
done
