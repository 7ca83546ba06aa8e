package loopssh

// SetUpScript is for `sh -ec`, with the port as $0. It writes sshd_config, ssh_config and one key for both sides
// into the current folder. With `ssh -F ssh_config`, every host name leads to that server. It is a script so that
// the caller can run it as the user of the server, and append settings.
const SetUpScript = `
ssh-keygen -q -t ed25519 -N '' -f key
echo "* $(cat key.pub)" >known_hosts
cat >sshd_config <<END
ListenAddress 127.0.0.1:$0
HostKey $PWD/key
AuthorizedKeysFile $PWD/key.pub
AuthenticationMethods publickey
PidFile none
StrictModes no
Subsystem sftp internal-sftp
END
cat >ssh_config <<END
HostName 127.0.0.1
Port $0
User $(id -un)
IdentityFile $PWD/key
IdentitiesOnly yes
IdentityAgent none
UserKnownHostsFile $PWD/known_hosts
BatchMode yes
END
`
