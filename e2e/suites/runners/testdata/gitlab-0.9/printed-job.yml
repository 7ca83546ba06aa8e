# .gitlab-ci.yml: the job that the manual of 0.9 has printed.
include:
  - local: templates/lease.yml
    inputs: {scope: "acme/environment:prod-shop", ends-with-job: "true", ordinal: $CI_PIPELINE_ID, mode: latest}
deploy:
  extends: .lease
  script:
    - echo "this line is only locked"
    - forgeyard run --scope acme/environment:prod-shop -- ./deploy.sh
