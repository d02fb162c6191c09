# The AppArmor profiles of containers. apparmor.py loads them.
#
# `file` lets every program inherit the profile. Without a profile, the host's own profiles would
# attach to a container's programs by path, for example to /usr/sbin/mosquitto on Ubuntu.

profile diegod-default flags=(attach_disconnected, mediate_deleted) {
  # Capabilities, seccomp, namespaces and the firewall limit these.
  capability,
  dbus,
  file,
  network,
  unix,

  # The PID namespace limits the recipients. The senders' labels vary: AppArmor 4 has profiles
  # for runc and crun.
  signal,

  # crun and newer kernels stack labels, as in crun//&diegod-default.
  ptrace (read, trace) peer=**diegod-default**,
  ptrace (readby, tracedby),

  audit deny mount,

  # These paths are also masked or read-only, unless an image exploits a bug in the runtime.
  deny /proc/{kcore,sysrq-trigger} rw,
  deny /proc/{acpi,bus,fs,irq,scsi,sys}/** w,
  deny /sys/{kernel,module,power}/** w,
  deny /sys/{devices/virtual/powercap,firmware,kernel/security}/** rw,
}

# For containers that may mount file systems, and could therefore bypass any rule about paths.
profile diegod-permissive flags=(attach_disconnected, mediate_deleted) {
  capability,
  change_profile -> **,
  dbus,
  file,
  mount,
  network,
  pivot_root,
  ptrace,
  remount,
  signal,
  umount,
  unix,
}
