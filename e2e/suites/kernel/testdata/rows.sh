# shellcheck shell=bash
# Prints a line for each way to use the network: its exit code and its output, without durations.

row() { # NAME COMMAND...
    local output
    output=$("${@:2}" 2>&1)
    echo "row $1: $? $(sed -E 's/ after [0-9]+ ms//' <<<"$output" | tr '\n' ' ' | sed 's/ $//')"
}

get() { curl --silent --show-error "$@"; }
connect() { : <>"/dev/tcp/$1/$2"; }
read_greeting() { head -n 1 </dev/tcp/198.51.100.10/25; }
send_and_close() { printf 12345 | nc app 9; }
download() { get http://app/large | cmp - /srv/large && echo equal; }
get_in_parallel() { get --parallel --parallel-max 8 --no-progress-meter 'http://app/?[1-40]' | grep -c welcome; }
look_up() { nslookup -type=a app.lab.test | awk '/^Address/ {address = $2} END {print address}'; }

get_from_own_server() {
    local server
    httpd -f -h /srv -p 127.0.0.1:8002 &
    server=$!
    until connect 127.0.0.1 8002 2>/dev/null; do sleep 0.1; done
    get http://127.0.0.1:8002/
    kill "$server"
}

row http get http://app/
row http-ipv6 get http://app6.lab.test/
row closed-port connect app 8001
row closed-port-ipv6 connect 2001:db8::10 8001
row absent-host connect 198.51.100.77 80
row absent-route connect 203.0.113.77 80
row absent-name get http://absent.lab.test/
row loopback-service get http://127.0.0.1:8000/
row own-address get http://198.51.100.1:8000/
row closed-loopback connect 127.0.0.1 8001
row closed-loopback-ipv6 connect ::1 8001
row own-server get_from_own_server
row greeting read_greeting
row half-close send_and_close
row download download
row parallel get_in_parallel
row lookup look_up
