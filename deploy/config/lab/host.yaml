# Add this to sidecar.yaml on each host that has boards. Delete the key providers there.
cleaning:
  - match: acme/device:*
    command: [/bin/bash, /etc/forgeyard/reset-board.sh]
    timeout: 2m
    every: 15m
