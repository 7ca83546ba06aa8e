# For people, and for jobs beside a sidecar. Why there are three packages is said in
# ../authority/nfpm.yaml.
name: forgeyard
arch: ${ARCH}
version: ${VERSION}
section: admin
maintainer: Forgeyard maintainers
vendor: Forgeyard
homepage: https://github.com/forgeyard/concurrency
license: Apache-2.0
description: |
  Command that takes leases and shows who holds them.
  It runs jobs under a lease of the sidecar on this machine, and asks an
  authority who holds what, since when and why.

contents:
  - src: ${BIN}/forgeyard
    dst: /usr/bin/forgeyard
    expand: true
    file_info: {mode: 0755}
  - src: ${BIN}/forgeyard-supervisor
    dst: /usr/bin/forgeyard-supervisor
    expand: true
    file_info: {mode: 0755}
  - src: ${BIN}/forgeyard-enter
    dst: /usr/bin/forgeyard-enter
    expand: true
    file_info: {mode: 0755}
  - src: deploy/apparmor/forgeyard
    dst: /usr/share/forgeyard/apparmor/forgeyard
    file_info: {mode: 0644}
  - src: LICENSE
    dst: /usr/share/doc/forgeyard/copyright
    packager: rpm
    file_info: {mode: 0644}
  - src: deploy/packages/copyright
    dst: /usr/share/doc/forgeyard/copyright
    packager: deb
    file_info: {mode: 0644}
  - src: deploy/packages/lintian-overrides
    dst: /usr/share/lintian/overrides/forgeyard
    packager: deb
    file_info: {mode: 0644}

scripts:
  preinstall: deploy/packages/command/preinstall.sh
  postinstall: deploy/packages/command/postinstall.sh

overrides:
  rpm:
    recommends: [libcap] # for setcap
  deb:
    recommends: [libcap2-bin]
    scripts:
      preremove: deploy/packages/command/preremove-deb.sh
