#!/usr/bin/bash
# The first process of the guest. It sets up a machine, and runs the script $1, which reports on the second serial port.
export PATH=/usr/bin:/bin
busybox mkdir -p /bin /sbin /etc /proc /sys /dev /run /var /tmp /home/ci
/usr/bin/busybox --install -s /bin
ln -s /bin/modprobe /sbin/modprobe # the kernel starts it to load a module
ln -s /run /var/run
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t securityfs securityfs /sys/kernel/security
mount -t cgroup2 cgroup2 /sys/fs/cgroup # not delegated, so a run has only signals to end its job
ln -s /proc/self/fd /dev/fd
chmod 1777 /tmp

cat >/etc/passwd <<END
root:x:0:0::/:/bin/sh
ci:x:1000:1000::/home/ci:/bin/sh
END
cat >/etc/group <<END
root:x:0:
ci:x:1000:
END
cat >/etc/hosts <<END
127.0.0.1 localhost
::1 localhost
END
cat >/etc/resolv.conf <<END
nameserver 198.51.100.10
search lab.test
END
chown ci:ci /home/ci
hostname guest

bash "/test/$1" </dev/null >/dev/ttyS1 2>&1
stty -F /dev/ttyS1 sane # it waits until the port has sent everything
poweroff -f
