#!/bin/sh
# Lets systemd end the processes of the user deploy when their ssh connection closes. Run it as root.
set -eu
mkdir -p /etc/systemd/logind.conf.d /etc/systemd/system/session-.scope.d
cat >/etc/systemd/logind.conf.d/end-with-session.conf <<END
[Login]
KillUserProcesses=yes
KillOnlyUsers=deploy
# By default root is excluded, and an empty value does not change that.
KillExcludeUsers=nobody
END
cat >/etc/systemd/system/session-.scope.d/stop-timeout.conf <<END
[Scope]
TimeoutStopSec=10s
END
systemctl daemon-reload
systemctl restart systemd-logind
