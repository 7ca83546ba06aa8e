include <tunables/global>

profile guarded /opt/guarded/busybox {
  include <abstractions/base>
  file,
}
