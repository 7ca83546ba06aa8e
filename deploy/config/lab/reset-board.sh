#!/bin/bash
# The reset hook of a board whose console is behind ser2net, and whose power is behind outlet.py.
set -eu
console=console$FORGEYARD_LABEL_CONSOLE_PORT

fail() {
    echo "$1" >&2
    exit 1
}

switch_power() { # ACTION
    local response
    exec 3<>"/dev/tcp/127.0.0.1/$FORGEYARD_LABEL_POWER_PORT" || fail "outlet.py does not listen on port $FORGEYARD_LABEL_POWER_PORT"
    echo "$1" >&3
    response=$(cat <&3)
    exec 3>&-
    [ "$response" = ok ] || fail "the outlet has not switched: $response"
}

# ser2net still sends what it has received from a cancelled job, and keeps the connection of a dead runner.
# It says "Port not connected" once it has closed the serial port.
free_console() {
    local line
    exec 3<>/dev/tcp/127.0.0.1/2000 || fail "ser2net does not listen on its admin port 2000"
    for _ in {1..150}; do
        printf 'disconnect %s\r\n' "$console" >&3
        while read -r -t 0.2 line <&3; do
            case $line in
            *'Port not connected'*) return ;;
            *'Invalid port'*) fail "ser2net.yaml has no connection named $console" ;;
            esac
        done
    done
    fail "ser2net has not freed $console within 30 s"
}

# The buffers of the adapter drain while the console is open. ser2net closes it at once if the port is missing.
drain_console() {
    local output status=0
    output=$(timeout 3 cat -v <"/dev/tcp/127.0.0.1/$FORGEYARD_LABEL_CONSOLE_PORT") || status=$?
    [ "$status" = 124 ] || fail "$console does not open: ${output%^M}"
}

switch_power on # some boards have their serial port only while they have power
free_console
drain_console
free_console
switch_power cycle
# Add your own steps here, such as flashing an image or waiting for the boot. Then call free_console again.
