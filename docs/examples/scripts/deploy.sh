#!/bin/sh
set -eu
rsync -a site/ "deploy@web1.example.com:/srv/shop/$1/"
# shellcheck disable=SC2029 # $1 is meant to expand here
ssh deploy@web1.example.com "ln -sfn $1 /srv/shop/current && systemctl --user restart shop"
echo "$1 is live"
