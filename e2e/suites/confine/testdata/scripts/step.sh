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
if ! grep -qsx "$name" "$folder/hold-at"; then
    exit 0
fi
# One process waits. A loop of bash would survive a Ctrl-C that comes just when its child ends.
exec perl -e '
    my ($folder, $name) = @ARGV;
    while (-e "$folder/hold-at") {
        open my $started, ">>", "$folder/started" or die "$folder/started: $!";
        print $started "$name\n";
        close $started;
        select undef, undef, undef, 0.2;
    }' "$folder" "$name"
