#!/bin/sh
# Makes the servers of a team, in the namespaces and covered folders of the test. $1 has the programs.
#
#   192.0.2.10     web1.shop.test and the name server, in the network of the test
#   198.51.100.1   the authority, in the same network
set -eu

install -d /run/bin /run/sshd
install -p "$1"/forgeyard* testdata/deploy.sh /run/bin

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
# sshd sees no close from a lost runner. With this, it ends those sessions once a new machine has the address.
echo 15 >/proc/sys/net/ipv4/tcp_keepalive_time
echo 5 >/proc/sys/net/ipv4/tcp_keepalive_intvl
