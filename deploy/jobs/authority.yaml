# The policies of the scripts in this folder. Add them to the authority's configuration.
policy:
  version: 1
  rules:
    # Channels and environments are blocked after a job has vanished, as is the default of their
    # kinds. A request of that job could still arrive, and no registry or cloud compares tokens.
    - match: forgeyard/release-channel:*
      why: publishing takes minutes
      max_hold: 1h
    - match: forgeyard/merge-target:main
      why: the git guard refuses a former holder, and each merge waits for the checks before it
      on_unclean_end: free
      max_hold: 2h
      wait_timeout: 12h
    - match: forgeyard/infra-env:*
      why: a plan can wait two hours for its approval, and other pipelines wait for it
      max_keep: 2h
      wait_timeout: 6h
    - match: forgeyard/device:*
      why: a test that hangs must give the board back
      max_hold: 30m
    - match: forgeyard/runner-fleet:*
      why: a machine has room for two heavy jobs
      requirement: capacity
      capacity: 2
      wait_timeout: 6h
