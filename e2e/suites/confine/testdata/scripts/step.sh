#!/bin/bash
# step FOLDER NAME: stands for one piece of a deployment's work, on any machine. It ends at once, unless a file in
# the job's folder has its name:
#
#   fail-at   it fails
#   hold-at   it writes the file "started", and goes on until hold-at is removed
#
# step FOLDER NAME COMMAND...: runs the command, and takes the step in the middle of its input.
folder=$1
name=$2
shift 2

if [ $# != 0 ]; then
    exec "$@" < <(
        exec 2>/dev/null
        dd bs=1 count=20000
        "$0" "$folder" "$name" >/dev/null
        cat
    )
fi
if grep -qsx "$name" "$folder/fail-at"; then
    exit 1
fi
while grep -qsx "$name" "$folder/hold-at"; do
    echo "$name" >>"$folder/started"
    sleep 0.2
done
