steps:
  - group: browsers
    steps:
      - key: browser
        command: make browser
        parallelism: 5
        concurrency: 2
        concurrency_group: saucelabs
        concurrency_method: eager
  - key: devices
    command: make devices
    concurrency: {limit: 1, group: "devices/${BUILDKITE_BRANCH}", cancel_in_progress: true}
  - key: open
    command: echo open
    concurrency: 1
    concurrency_group: staging gate
  - wait
  - command: make e2e
    parallelism: 3
  - wait
  - key: close
    command: echo close
    concurrency: 1
    concurrency_group: staging gate
