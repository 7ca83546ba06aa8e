# Add this to sidecar.yaml on each host that has boards.
cleaning:
  - match: acme/device:*
    command: [/bin/bash, /etc/forgeyard/reset-board.sh]
    timeout: 2m
    every: 15m
