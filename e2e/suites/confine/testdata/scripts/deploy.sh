#!/bin/bash
# deploy NAME: runs one of twelve deploy scripts of the usual kinds, in an empty folder. None knows of Forgeyard.
set -euo pipefail

# web1 has the same files as this machine.
target=$PWD/target
mkdir -m 777 "$target"
mkdir site
echo v41 >site/index.html

pull() {
    ssh web1 "cd $target && git init -q -b main shop && git -C shop -c user.name=ci -c user.email=ci@example.com commit -q --allow-empty -m v41"
    git clone -q "web1:$target/shop"
    git -C shop log --format=%s
}

migrate() {
    psql -qAt -v ON_ERROR_STOP=1 -U deploy -d postgres "$@" -c "create temporary table orders (note text); select 'migrated'"
}

# Script 1
rsync_and_restart() {
    rsync -a site "web1:$target"
    ssh web1 "cat $target/site/index.html"
    ssh web1 'nohup true >/dev/null 2>&1 &' &
    wait $!
    curl -fsS web1/health
}

# Script 2
agent_and_scp() {
    eval "$(ssh-agent -s)" >/dev/null
    trap 'ssh-agent -k >/dev/null' EXIT
    ssh-add -q
    scp -q -r -i /dev/null site "web1:$target" 2>/dev/null
    cat "$target/site/index.html"
}

# Script 3
migrate_through_tunnel() {
    ssh -f -N -M -S tunnel -o ExitOnForwardFailure=yes -L 5433:db:5432 web1
    migrate -h localhost -p 5433
    ssh -q -S tunnel -O exit web1
}

# Script 4
publish_release() {
    pull
    git -C shop tag v41
    git -C shop push -q --tags
    echo '{"name": "shop", "version": "41.0.0"}' >site/package.json
    npm publish ./site --registry http://api:8080 --//api:8080/:_authToken=none --no-update-notifier --cache cache --loglevel error
    curl -fsS -d v41 https://api.shop.test/releases
}

# Script 5
sync_bucket() {
    export AWS_EC2_METADATA_DISABLED=true
    local aws=(aws --no-sign-request --region test --endpoint-url http://api:8080)
    "${aws[@]}" s3 sync --no-progress site s3://site
    "${aws[@]}" s3 rm s3://site/old.html
}

# Script 6
restart_as_root() {
    pull
    migrate -h db
    systemctl restart shop
}

# Script 7
sudo_and_ftp() {
    sudo chmod -R a+rX site
    lftp -c 'open web1; put site/index.html -o current/target/index.html'
    cat "$target/index.html"
}

# Script 8
restart_if_possible() {
    pull
    migrate -h db
    sudo systemctl restart shop || true
}

# Script 9
wait_and_migrate() {
    local host
    for host in web2 db; do
        if nc -z "$host" 5432; then break; fi
    done
    migrate -h "$host"
}

# Script 10
restart_and_check() {
    pull
    migrate -h db
    touch restart.txt
    curl -fsS localhost:3000/health
}

# Script 11
switch_colour() {
    local idle=blue
    if curl -fs localhost:3000/health >/dev/null; then idle=green; fi
    echo "$idle is idle"
    curl -fsS -d "$idle" api/live
}

# Script 12
check_application_port() {
    ssh web1 "touch $target/restart.txt"
    curl -fsS web1:4646/health
}

"$1"
echo deployed
