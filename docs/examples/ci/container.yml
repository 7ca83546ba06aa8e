# A GitHub job in a container, which uses the sidecar of its machine. The last step passes a cancel on.
jobs:
  deploy:
    runs-on: self-hosted
    container:
      image: debian:13
      options: --security-opt seccomp=unconfined --security-opt apparmor=unconfined   # for the fence
      volumes:
        - /run/forgeyard-sidecar:/run/forgeyard-sidecar
        - /usr/bin/forgeyard:/usr/bin/forgeyard:ro
    steps:
      - uses: actions/checkout@v4
      - run: |
          echo $$ > /tmp/run.pid
          exec forgeyard run --scope acme/environment:prod --wait 30m -- ./deploy.sh
      - if: cancelled()
        run: |
          kill "$(cat /tmp/run.pid)" || exit 0
          while [ -e "/proc/$(cat /tmp/run.pid)/exe" ]; do sleep 1; done
