# docs/ci.md explains this action, and docs/guides/pipelines.md its limits.
name: Forgeyard lease
description: Hold scopes until the job ends, and fence its later run steps if a scope deploys
inputs:
  scope:
    description: The scopes, as tenant/kind:name, between spaces or line breaks. Without this input and any, the action only starts a sidecar
  any:
    description: In place of scope, a selector for any free device, as model=pixel8,os!=13 or os in (14,15). One line for each device
  shared:
    description: If true, hold the scopes beside other shared jobs, and never beside an ordinary one. For jobs that do not deploy. A forgeyard run of the job then needs --shared too
    default: "false"
  wait:
    description: The longest wait for the scopes. A fenced step waits as long for another one, and at least a minute
    default: 1h
  for:
    description: The longest time of the lease, at most 24h
    default: 6h
  ends-with-job:
    description: By default the lease ends 45 s after the job at the latest, and the running step is stopped if the lease ends early. With true, a lost runner also gets the timed block. With false, no step is stopped, and the lease ends only with a runner that the job can see
  mode:
    description: What to do if the scopes are busy, as --mode of forgeyard run. With latest, this job replaces the waiting ones. By default the policy decides
  ordinal:
    description: The number of this build, such as github.run_id. It is recorded if the job succeeds, and jobs with a lower number are refused from then on
  flags:
    description: Further flags of forgeyard acquire, such as --operation=rollback. One on each line, without quotes. A flag that has an input is refused. With --lock-only, no step is fenced
  sidecar-config:
    description: A sidecar.yaml. If no sidecar runs, the action starts one with it for this job. For --confine, give it the provider connect://*
  audience:
    description: The sidecar that the action starts joins with an identity token of GitHub for this audience
  node-prefix:
    description: The start of the node name of that sidecar
    default: github-
  job-status:
    description: Tells the post step how the job has ended. Set it only on Gitea and Forgejo, to the expression job.status. There, ordinal and --keep-for need it
    default: "default:${{ job.status }}"
outputs:
  cause:
    description: If the scopes were not granted, the reason of the authority, such as busy, frozen or site-waits
runs:
  using: node24
  main: main.mjs
  post: post.mjs
  post-if: always()
