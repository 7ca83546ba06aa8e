#!/bin/sh
set -eu
ansible-playbook -i web2.example.com, -e "version=$1" site.yml
