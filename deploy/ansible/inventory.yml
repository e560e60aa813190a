# An example. roles/kermes/defaults/main.yml describes the variables.
kermes:
  hosts:
    10.0.0.1:
    10.0.0.2:
    10.0.0.3:
  vars:
    kermes_package: kermes.deb
    kermes_monitors: [10.0.0.1, 10.0.0.2, 10.0.0.3]
    kermes_devices: [/dev/nvme0n1]
