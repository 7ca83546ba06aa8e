# The providers and the reset hook of the scripts in this folder. Fill in the variables, for
# example with envsubst, and add the result to the configuration of each runner's sidecar.
proxy:
  ca_file: ${SIDECAR_CA}
providers:
  - name: images
    url: ${REGISTRY_URL}
    profile: oci
    own_address: true
    scopes: [forgeyard/release-channel:*]
  - name: files
    url: ${S3_URL}
    profile: s3
    intercept: true
    scopes: [forgeyard/release-channel:versions]
  - name: git
    url: ${GIT_URL}
    profile: git
    scopes: [forgeyard/release-channel:*, forgeyard/merge-target:main]
  - name: states
    url: ${STATES_URL}
    profile: terraform
    scopes: [forgeyard/infra-env:*]
  - name: console
    url: tcp://${BOARD_ADDRESS}
    scopes: [forgeyard/device:*]
cleaning:
  - match: forgeyard/device:*
    command: ["${JOBS}/device-reset", "${BOARD_ADDRESS}"]
    timeout: 2m
