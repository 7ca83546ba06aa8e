#!/bin/bash
# Installs the packages, and adds the users ci, kim and deploy. They and root can ssh to each other,
# on every machine that runs sshd.
set -euo pipefail
files=/opt/network

dpkg --force-unsafe-io --install "$files"/*.deb # the files are in memory

rm -f /usr/local/bin/forgeyard* # of the machine that this one is a copy of
for user in ci kim deploy; do
    id "$user" || useradd "$user"
    usermod --home "/home/$user" --shell /bin/bash "$user"
done
for user in root ci kim deploy; do
    usermod --password '*' "$user" # sshd rejects a locked account
    home=$(getent passwd "$user" | cut -d: -f6)
    rm -rf "$home/.ssh" "$home/.forgeyard.yaml"
    install -d -o "$user" -m 0700 "$home" "$home/.ssh"
    install -o "$user" -m 0600 "$files/key" "$home/.ssh/id_ed25519"
done
echo "* $(cat "$files/key.pub")" >/etc/ssh/ssh_known_hosts

mkdir -p /run/sshd
cat >"$files/sshd_config" <<END
HostKey $files/key
AuthorizedKeysFile $files/key.pub
StrictModes no
Subsystem sftp internal-sftp
END
