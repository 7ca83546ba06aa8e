#!/bin/sh
# runner.sh NAME N: makes the network of a runner, after team.sh.
#
#   10.1.N.2   its link eth0, which leads to web1
#   10.2.N.2   its link eth1, which leads to the authority. The other end has the runner's name
set -eu

runner=$1
n=$2

ip netns add "$runner"
ip -batch - <<END
link add web-$n type veth peer name eth0 netns $runner
link add $runner type veth peer name eth1 netns $runner
address add 10.1.$n.1/24 dev web-$n
address add 10.2.$n.1/24 dev $runner
link set web-$n up
link set $runner up
END
ip -netns "$runner" -batch - <<END
address add 10.1.$n.2/24 dev eth0
address add 10.2.$n.2/24 dev eth1
link set lo up
link set eth0 up
link set eth1 up
route add default via 10.1.$n.1
route add 198.51.100.1 via 10.2.$n.1
END
