#!/bin/sh
set -eu
psql "host=db.example.com user=deploy dbname=shop sslmode=verify-full" \
  -v ON_ERROR_STOP=1 --single-transaction -f "migrations/$1.sql"
