#!/bin/sh
set -eu
shared=${GRADLE_USER_HOME:-$HOME/.gradle}
GRADLE_USER_HOME=$(mktemp -d)
export GRADLE_USER_HOME
trap 'rm -rf "$GRADLE_USER_HOME"' EXIT
for kept in gradle.properties init.d wrapper caches/modules-2; do
  rsync -aR --ignore-missing-args --exclude '*.lock' "$shared/./$kept" "$GRADLE_USER_HOME"
done
gradle --no-daemon publish
