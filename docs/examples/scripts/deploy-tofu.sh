#!/bin/sh
set -eu
tofu init -input=false
tofu apply -input=false -auto-approve -var "release=$1"
