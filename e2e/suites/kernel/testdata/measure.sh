# shellcheck shell=bash
# A job that makes small writes, each of which waits for its response, and then one upload. The servers take the times.
set -e
host=$1 line_port=$2 writes=$3 upload_port=$4 megabytes=$5

exec 3<>"/dev/tcp/$host/$line_port"
for ((number = 1; number <= writes; number++)); do
    echo "$number" >&3
    read -r -u 3
done
exec 3<&-

exec 3<>"/dev/tcp/$host/$upload_port"
dd if=/dev/zero bs=1000000 count="$megabytes" >&3
read -r -u 3
