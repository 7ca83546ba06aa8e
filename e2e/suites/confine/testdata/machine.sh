#!/bin/sh
# Makes the machine of the jobs, in the namespaces and covered folders of the test. $1 has the programs.
#
#   192.0.2.1   2001:db8::1    this machine
#   192.0.2.10  2001:db8::10   web1, api and db: the servers, and the router
#   192.0.2.11                 web2: up, and its servers are those of web1 that listen on every address
#   192.0.2.53                 the name server
#   192.0.2.66                 silent: its packets are lost
#   192.0.2.99                 down: nobody has this address
#   198.51.100.0/24            unreachable
set -eu

sh ../../../deploy/packages/command/preinstall.sh 1
for program in forgeyard forgeyard-supervisor forgeyard-authority forgeyard-sidecar; do
    touch "/usr/bin/$program"
    mount --bind "$1/$program" "/usr/bin/$program"
done
install "$1/forgeyard-enter" /usr/bin/ # a copy, so that only this machine has its capabilities
sh ../../../deploy/packages/command/postinstall.sh 1

rm -rf /etc/resolv.conf /etc/hosts /etc/nsswitch.conf /etc/forgeyard /var/lib/forgeyard* /root/.ssh /srv/*
printf 'nameserver 192.0.2.53\nsearch shop.test\n' >/etc/resolv.conf
printf '127.0.0.1 localhost\n::1 localhost\n127.0.1.1 %s\n192.0.2.10 pinned\n' "$(uname -n)" >/etc/hosts
printf 'passwd: files\ngroup: files\nshadow: files\nhosts: files dns\n' >/etc/nsswitch.conf

for user in ci deploy; do
    userdel "$user" 2>/dev/null || true
    rm -rf "/home/$user"
    useradd --create-home --no-log-init --shell /bin/bash --password '*' "$user"
done
groupadd --force web
groupadd --force forgeyard
install -d -m 777 /srv/jobs
for script in testdata/scripts/*; do
    install -D "$script" "/srv/scripts/$(basename "${script%.*}")"
done
echo 'ci ALL=(ALL) NOPASSWD:SETENV: ALL' >/etc/sudoers.d/ci

echo 1000 >/proc/sys/net/ipv4/ip_unprivileged_port_start
ip netns add servers
ip link add eth0 type veth peer name eth0 netns servers
ip -batch - <<END
address add 192.0.2.1/24 dev eth0
address add 2001:db8::1/64 dev eth0 nodad
link set eth0 up
route add default via 192.0.2.10
route add default via 2001:db8::10
route add unreachable 198.51.100.0/24
neighbour add 192.0.2.66 lladdr 02:00:00:00:00:66 dev eth0
END
ip -netns servers -batch - <<END
link set lo up
address add 192.0.2.10/24 dev eth0
address add 192.0.2.11/24 dev eth0
address add 192.0.2.53/24 dev eth0
address add 192.0.2.66/24 dev eth0
address add 169.254.0.7/32 dev eth0
address add 2001:db8::10/64 dev eth0 nodad
link set eth0 up
END
ip netns exec servers sh -c 'echo 1 >/proc/sys/net/ipv6/conf/all/forwarding' # so it reports that it has no route

cat >/run/dnsmasq.conf <<END
user=root
log-facility=-
bind-interfaces
listen-address=192.0.2.53,192.0.2.11
no-resolv
no-hosts
local=/#/
host-record=web1.shop.test,api.shop.test,db.shop.test,plans.shop.test,192.0.2.10
host-record=web2.shop.test,192.0.2.11
host-record=both.shop.test,192.0.2.10
host-record=both.shop.test,192.0.2.11
host-record=six.shop.test,2001:db8::10
host-record=dual.shop.test,192.0.2.10,2001:db8::10
host-record=silent.shop.test,192.0.2.66
host-record=down.shop.test,192.0.2.99
host-record=rebound.other.test,127.0.0.1
cname=www.shop.test,web1.shop.test
srv-host=_deploy._tcp.shop.test,api.shop.test,8080
mx-host=shop.test,web2.shop.test,10
txt-record=shop.test,"release=v40"
$(printf 'txt-record=long.shop.test,"%0200d"\n' 1 2 3 4 5 6 7 8)
END

# Both users log in to web1 as deploy.
mkdir -p /run/sshd
ssh-keygen -q -t ed25519 -N '' -f /run/host-key
ssh-keygen -q -t ed25519 -N '' -f /run/user-key
install -D -o deploy /run/user-key.pub /home/deploy/.ssh/authorized_keys
install -D -m 600 /run/user-key /root/.ssh/id_ed25519
install -d -o ci /home/ci/.ssh
install -m 600 -o ci /run/user-key /home/ci/.ssh/id_ed25519
echo "* $(cat /run/host-key.pub)" >/etc/ssh/ssh_known_hosts
printf 'User deploy\nBatchMode yes\n' >/etc/ssh/ssh_config
printf 'HostKey /run/host-key\nPidFile none\nStrictModes no\nMaxStartups 100\nSubsystem sftp internal-sftp\n' >/run/sshd.conf

postgres=$(pg_config --bindir 2>/dev/null || find /usr/lib/postgresql -name bin | sort | tail -n 1)
ln -s "$postgres/postgres" /run/postgres-server
install -d -o postgres /run/postgres
(cd / && setpriv --reuid postgres "$postgres/initdb" --no-sync --username deploy /run/postgres/data)
echo 'host all all all trust' >/run/postgres/data/pg_hba.conf
printf "listen_addresses = '192.0.2.10'\nunix_socket_directories = ''\nfsync = off\n" >>/run/postgres/data/postgresql.conf
