name: composite
description: Does the same as the action deploy, in bash
inputs:
  app-version: {description: What it writes}
outputs:
  deployed: {description: What it has written, value: "${{ steps.deploy.outputs.deployed }}"}
runs:
  using: composite
  steps:
    - id: deploy
      shell: bash
      run: |
        write() {
          curl -s -X PUT -d "$1" "$SERVER" || true
          echo "has tried to write $1"
        }
        trap 'echo "has got SIG"TERM' TERM
        bash -c 'echo "a child has the options [$NODE_OPTIONS$BASH_ENV]"'
        write "${{ inputs.app-version }}"
        echo "bash holds with epoch $FORGEYARD_EPOCH"
        while [ ! -s "$CODE" ]; do sleep 0.1 || true; done
        write last
        echo "deployed=${{ inputs.app-version }}" >>"$GITHUB_OUTPUT"
        (exit "$(cat "$CODE")")
        true # the option -e of the step must end it before this line
