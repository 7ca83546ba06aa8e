# shellcheck shell=bash
# A job with four writers. Each sends numbered records and waits for the response to each. None is sent twice.
# The job ends when the file /tmp/JOB.end exists, with 0 if every write has succeeded. It ignores SIGTERM.
job=$1 host=$2 line_port=$3 http_port=$4 udp_port=$5
delay=$6 # between two records of a writer, in seconds

trap '' TERM PIPE

# A read from this pipe only times out. That is cheaper than a process for sleep.
mkfifo "/tmp/$job.idle"
exec 9<>"/tmp/$job.idle"

send_line() { # WRITER NUMBER
    echo "$job $1 $2" >&3 && read -r -u 3
}

write_kept() { # NUMBER
    send_line kept "$1"
}

write_new() { # NUMBER
    send_line new "$1" 3<>"/dev/tcp/$host/$line_port"
}

write_udp() { # NUMBER
    send_line udp "$1"
}

write_http() { # NUMBER
    local status header
    printf 'PUT /%s/%s HTTP/1.1\r\nHost: %s\r\nContent-Length: 0\r\n\r\n' "$job" "$1" "$host:$http_port" >&3
    read -r -u 3 status
    while read -r -u 3 header && [ "$header" != $'\r' ]; do :; done
    [[ $status = 'HTTP/1.1 204 '* ]]
}

keep_writing() { # FUNCTION
    local number=0 code=0
    until [ -e "/tmp/$job.end" ]; do
        number=$((number + 1))
        if ! "$1" "$number"; then
            echo "$1 $number has failed"
            code=1
            read -r -u 9 -t 0.1
        fi
        read -r -u 9 -t "$delay"
    done
    return "$code"
}

keep_writing write_kept 3<>"/dev/tcp/$host/$line_port" &
kept=$!
keep_writing write_new &
new=$!
keep_writing write_http 3<>"/dev/tcp/$host/$http_port" &
http=$!
keep_writing write_udp 3<>"/dev/udp/$host/$udp_port" &
udp=$!
wait "$kept" && wait "$new" && wait "$http" && wait "$udp"
