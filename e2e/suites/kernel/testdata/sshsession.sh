# shellcheck shell=bash
# A job with a connection that the sidecar takes for an ssh session. It reads until the server says "end", and fails.
exec 3<>"/dev/tcp/$1/$2"
read -r -u 3
printf 'SSH-2.0-client\r\ncommand\n' >&3
while read -r -u 3 line; do
    if [ "$line" = end ]; then
        exit 1
    fi
done
exit 2
