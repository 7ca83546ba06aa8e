default:
  interruptible: true

stages:
  - prepare
  - deploy

include:
  - local: .gitlab/ci/review-apps/rules.gitlab-ci.yml

.base-before_script: &base-before_script
  - source ./scripts/utils.sh

dont-interrupt-me:
  stage: prepare
  interruptible: false
  script:
    - echo "This jobs makes sure this pipeline won't be interrupted!"

.review-workflow-base:
  environment:
    name: review/${CI_COMMIT_REF_SLUG}${SCHEDULE_TYPE}
    on_stop: review-stop

.review-stop-base:
  extends: .review-workflow-base
  environment:
    action: stop
  before_script:
    - *base-before_script

review-stop:
  extends:
    - .review-stop-base
    - .review:rules:review-stop
  resource_group: review/${CI_COMMIT_REF_SLUG}${SCHEDULE_TYPE}
  stage: deploy
  needs: []
  script:
    - delete_namespace
