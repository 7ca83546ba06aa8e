#!/bin/sh
# runner.sh NAME NUMBER: makes the network of a further machine, with the address 10.0.NUMBER.2. The machine of
# machine.sh is its router. When the link NAME is down, packets for the runner are lost without an error.
set -eu

name=$1
subnet=10.0.$2

echo 1 >/proc/sys/net/ipv4/ip_forward
ip netns add "$name"
ip -batch - <<END
link add $name type veth peer name eth0 netns $name
address add $subnet.1/24 dev $name
link set $name up
route add blackhole $subnet.0/24 metric 100
END
ip -netns "$name" -batch - <<END
address add $subnet.2/24 dev eth0
link set lo up
link set eth0 up
route add default via $subnet.1
END
ip -netns servers route add "$subnet.0/24" via 192.0.2.1
