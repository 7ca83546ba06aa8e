# .gitlab-ci.yml: a cleanup that runs only in a job that has its scope.
include:
  - local: templates/lease.yml
    inputs: {scope: "acme/environment:prod", ends-with-job: "true"}
deploy:
  extends: .lease
  script:
    - forgeyard run --scope acme/environment:prod -- ./deploy.sh
  after_script:
    - export JOB="gitlab-job-$CI_PROJECT_ID-$CI_JOB_ID"
    - if forgeyard renew --lineage "$JOB"; then ./cleanup.sh || echo "the cleanup has failed"; fi
    - !reference [.lease, after_script]
