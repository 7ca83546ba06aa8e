# For every machine whose controllers or jobs take leases. Why there are three
# packages is said in ../authority/nfpm.yaml.
name: forgeyard-sidecar
arch: ${ARCH}
version: ${VERSION}
section: admin
maintainer: Forgeyard maintainers
vendor: Forgeyard
homepage: https://github.com/forgeyard/concurrency
license: Apache-2.0
description: |
  Sidecar that keeps leases and fences what leaves this machine.
  It stands between controllers and the services that they change, and refuses
  requests whose lease is lost.
# `forgeyard run` is what jobs call. Controllers with the Go library do without.
recommends: [forgeyard]

contents:
  # The unit has this group, which may run the program but not read it. Such a process is not
  # dumpable (prctl(2)), so a job cannot open its memory in the moment after its start.
  - src: ${BIN}/forgeyard-sidecar
    dst: /usr/bin/forgeyard-sidecar
    expand: true
    file_info: {mode: 0715, owner: root, group: forgeyard}
  - src: deploy/systemd/forgeyard-sidecar.service
    dst: /usr/lib/systemd/system/forgeyard-sidecar.service
    file_info: {mode: 0644}
  # Has no effect until `forgeyard-sidecar init --devices` or the operator links it. It is
  # not in /usr/share/doc, which minimal systems leave out.
  - dst: /usr/share/forgeyard-sidecar
    type: dir
    file_info: {mode: 0755}
  - src: deploy/systemd/devices.conf
    dst: /usr/share/forgeyard-sidecar/devices.conf
    file_info: {mode: 0644}
  - src: deploy/packages/sidecar/needrestart.conf
    dst: /etc/needrestart/conf.d/forgeyard-sidecar.conf
    type: config
    packager: deb
    file_info: {mode: 0644}
  - src: LICENSE
    dst: /usr/share/doc/forgeyard-sidecar/copyright
    packager: rpm
    file_info: {mode: 0644}
  - src: deploy/packages/copyright
    dst: /usr/share/doc/forgeyard-sidecar/copyright
    packager: deb
    file_info: {mode: 0644}
  - src: deploy/packages/lintian-overrides
    dst: /usr/share/lintian/overrides/forgeyard-sidecar
    packager: deb
    file_info: {mode: 0644}
  - dst: /etc/forgeyard
    type: dir
    file_info: {mode: 0755}
  - src: deploy/config/sidecar.yaml
    dst: /usr/share/doc/forgeyard-sidecar/examples/sidecar.yaml
    file_info: {mode: 0644}
  # Everybody changes it, and an upgrade asks whenever ours has changed as well: so it
  # has little more than the values to fill in.
  - src: deploy/packages/sidecar/sidecar.yaml
    dst: /etc/forgeyard/sidecar.yaml
    type: config|noreplace
    file_info: {mode: 0640, owner: root, group: forgeyard}
  # systemd gives this directory to the unit's user. dpkg keeps that owner in an upgrade, but rpm
  # would take it away from a running sidecar. There the unit alone makes it.
  - dst: /var/lib/forgeyard-sidecar
    type: dir
    packager: deb
    file_info: {mode: 0700, owner: forgeyard, group: forgeyard}

scripts:
  preinstall: deploy/packages/sidecar/preinstall.sh
  postinstall: deploy/packages/sidecar/postinstall.sh

deb:
  predepends: [passwd]
overrides:
  deb:
    scripts:
      preremove: deploy/packages/sidecar/preremove-deb.sh
  rpm:
    depends: [/usr/sbin/useradd] # its package has different names
    scripts:
      preremove: deploy/packages/sidecar/preremove-rpm.sh
