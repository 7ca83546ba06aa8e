#!/bin/sh
set -eu
helm upgrade --install shop ./chart --set "version=$1" --wait
