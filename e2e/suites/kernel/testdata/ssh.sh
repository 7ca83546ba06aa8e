# shellcheck shell=bash
# Prints the program that wraps ssh, and the label that a child of the real ssh has.
readlink -f "$(command -v ssh)"
# The shell keeps the connection open until the file is written.
ssh -o ProxyCommand='bash -c "cat /proc/self/attr/current >ssh.label; exit"' app 2>/dev/null
cat ssh.label
