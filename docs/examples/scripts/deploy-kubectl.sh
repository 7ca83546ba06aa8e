#!/bin/sh
set -eu
kubectl set image deployment/worker "worker=registry.example.com/worker:$1"
