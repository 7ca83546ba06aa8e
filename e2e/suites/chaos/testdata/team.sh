#!/bin/sh
# Makes the machines of a team, in the namespaces and covered folders of the test. $1 has the programs, and the
# further arguments are the names of the runners.
#
#   192.0.2.10     web1.shop.test and the name server, in the network of the test
#   198.51.100.1   the authority, in the same network
#   10.1.N.2       runner N on its link eth0, which leads to web1
#   10.2.N.2       runner N on its link eth1, which leads to the authority. Its other end has the runner's name
set -eu

install -d /run/bin /run/sshd
install -p "$1"/forgeyard* testdata/deploy.sh /run/bin
shift

rm -f /etc/resolv.conf /etc/nsswitch.conf
echo 'nameserver 192.0.2.10' >/etc/resolv.conf
printf 'passwd: files\ngroup: files\nshadow: files\nhosts: files dns\n' >/etc/nsswitch.conf

for user in ci deploy; do
    userdel "$user" 2>/dev/null || true
    useradd --no-log-init --home-dir "/run/home/$user" --shell /bin/bash --password '*' "$user"
    install -d -o "$user" "/run/home/$user" "/run/home/$user/.ssh"
done

ssh-keygen -q -t ed25519 -N '' -f /run/host-key
ssh-keygen -q -t ed25519 -N '' -f /run/user-key
install -m 600 -o ci /run/user-key /run/home/ci/.ssh/id_ed25519
install -m 600 -o deploy /run/user-key.pub /run/home/deploy/.ssh/authorized_keys
echo "* $(cat /run/host-key.pub)" >/etc/ssh/ssh_known_hosts
# The default key exchange takes several times the CPU time.
printf 'User deploy\nBatchMode yes\nKexAlgorithms curve25519-sha256\n' >/etc/ssh/ssh_config
printf 'ListenAddress 192.0.2.10\nHostKey /run/host-key\nPidFile none\nStrictModes no\nMaxStartups 100\n' >/run/sshd.conf

cat >/run/dnsmasq.conf <<END
user=root
log-facility=-
bind-interfaces
listen-address=192.0.2.10
no-resolv
no-hosts
local=/#/
host-record=web1.shop.test,192.0.2.10
END

ip address add 192.0.2.10/32 dev lo
ip address add 198.51.100.1/32 dev lo
n=0
for runner; do
    n=$((n + 1))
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
done
