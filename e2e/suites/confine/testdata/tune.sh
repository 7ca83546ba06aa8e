#!/bin/sh
# Changes the machine of machine.sh as an administrator does.
set -eu

cd /proc/sys/net
echo 600 >ipv4/tcp_keepalive_time
echo 1 >ipv4/tcp_tw_reuse
echo 15 >ipv4/tcp_fin_timeout
echo 4096 65536 1000000 >ipv4/tcp_rmem
echo 80 >ipv4/ip_unprivileged_port_start
echo 1000 60000 >ipv4/ip_local_port_range
echo 0 65000 >ipv4/ping_group_range
echo 64 >unix/max_dgram_qlen
ip link set eth0 mtu 1400
ip -netns servers link set eth0 mtu 1400

# All of these belong to root, but for the last one.
mkdir /srv/ssh
cd /srv/ssh
ln -s /srv/ssh/linked /home/ci/.ssh/config
printf '%s\n' 'SendEnv LINKED' 'Include relative "/srv/ssh/with space" ~/tilde*' >linked
echo 'Include=/srv/ssh/nested' >/home/ci/.ssh/relative
echo 'SendEnv NESTED' >nested
echo 'SendEnv SPACE' >'with space'
echo 'SendEnv TILDE' >/home/ci/tilde.conf
echo 'Include /srv/ssh/system' >>/etc/ssh/ssh_config
echo 'SendEnv SYSTEM' >system
echo 'Include /srv/ssh/given-nested' >given
touch given-nested shared foreign
chgrp web shared
chmod 664 shared
chown deploy foreign
