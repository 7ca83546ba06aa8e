#!/bin/bash
# release NAME: runs one of seven deploy scripts in the job's folder. None knows of Forgeyard.
set -euo pipefail

host=${HOST:-web1}
step="/srv/scripts/step $PWD"
export PGUSER=deploy PGDATABASE=postgres

# web1 has the same files as this machine.
target=$PWD/target
mkdir -m 777 "$target"
mkdir site
head -c 200000 /dev/urandom >site/shop.bin

# call_api STEP CURL-OPTION... is a step at a server for HTTPS.
call_api() {
    local path='done'
    if grep -qsx "$1" hold-at; then path=hang; fi
    if grep -qsx "$1" fail-at; then path=missing; fi
    curl -fsS -H "Started-File: $PWD/started" "${@:2}" "https://api.shop.test:8001/$path"
}

# in_database STEP prints a statement that takes the step on the database server.
in_database() { echo "copy (select where false) to program '$step $1';"; }

run_sql() { psql -qAt -v ON_ERROR_STOP=1 "$@"; }

rsync_with_rollback() {
    $step build
    ssh "$host" "$step backup"
    trap 'ssh "$host" "$step rollback"' EXIT
    rsync -a --rsync-path="$step prepare && $step upload rsync" site "$host:$target"
    ssh "$host" "ln -s site $target/current && $step switch"
    ssh "$host" "$step restart"
    $step warm-up
    call_api health
    if grep -qsx rollback hold-at; then exit 1; fi
    trap - EXIT
}

ansible_through_bastion() {
    $step lint
    call_api download-roles
    cat >play.yaml <<END
- hosts: all
  gather_facts: false
  tasks:
    - raw: $step bootstrap
    - command: $step drain
    - {command: $step render, delegate_to: localhost}
    - copy: {src: site/shop.bin, dest: $target/, validate: "sh -c '$step validate' %s"}
      notify: restart
    - script: /srv/scripts/step $PWD migrate
  handlers:
    - {name: restart, command: $step restart}
END
    LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=1 ANSIBLE_SSH_CONTROL_PATH_DIR=$PWD ansible-playbook play.yaml -i "$host," \
        --ssh-common-args='-o ProxyJump=web2' -e ansible_python_interpreter=/usr/bin/python3
    call_api announce -d v41
}

psql_through_tunnel() {
    $step build
    ssh "$host" "$step maintenance-on"
    ssh -N -o ExitOnForwardFailure=yes -L 5433:db:5432 "$host" &
    trap 'kill $!' EXIT
    until nc -z localhost 5433; do sleep 0.1; done
    export PGHOST=localhost PGPORT=5433
    $step confirm
    run_sql -c "$(in_database dump)"
    run_sql -c "create temporary table orders (note text); $(in_database alter)"
    $step compare
    run_sql -c "$(in_database backfill)"
    ssh "$host" "$step maintenance-off"
    call_api announce -d v41
}

psql_migration() {
    export PGHOST=db
    $step plan
    call_api snapshot -d v41
    run_sql -c "$(in_database status)"
    cat >migration.sql <<END
begin;
create temporary table orders (note text);
$(in_database alter)
\\! $step review
insert into orders values ('v41');
$(in_database backfill)
commit;
$(in_database index)
END
    run_sql -f migration.sql
    run_sql -c "$(in_database analyze)"
    $step report
}

git_push() {
    local hook remote=$target/shop.git
    ssh "$host" "git init -q --bare -b main $remote"
    for hook in pre-receive update post-receive; do
        ssh "$host" "printf '#!/bin/sh\n$step $hook\n' | install /dev/stdin $remote/hooks/$hook"
    done
    git clone -q --upload-pack="$step fetch && git-upload-pack" "$host:$remote"
    $step build
    cp site/shop.bin shop
    git -C shop add .
    git -C shop -c user.name=ci -c user.email=ci@example.com commit -q -m v41
    printf '#!/bin/sh\n%s pre-push\n' "$step" | install /dev/stdin shop/.git/hooks/pre-push
    git -C shop push -q --receive-pack="$step upload git-receive-pack" origin HEAD:main
    $step changelog
    call_api announce -d v41
}

# The test puts the program into the job's folder. The resource is built in, so nothing is downloaded.
terraform_apply() {
    cat >main.tf <<END
resource "terraform_data" "web" {
  connection {
    host        = "$host"
    user        = "deploy"
    private_key = file("$HOME/.ssh/id_ed25519")
    script_path = "$target/provision.sh"
  }
  provisioner "remote-exec" {
    inline = ["nohup $step provision >/dev/null 2>&1"]
  }
}
END
    export CHECKPOINT_DISABLE=1
    ./terraform init -no-color >/dev/null
    ./terraform apply -no-color -auto-approve
}

polled_rollout() {
    local url="https://api.shop.test:8001/rollout?folder=$PWD"
    curl -fsS -d v41 "$url"
    while true; do
        curl -fsS -o rollout-state "$url"
        if grep -qx finished rollout-state; then return; fi
        sleep 10
    done
}

"$1"
echo released
