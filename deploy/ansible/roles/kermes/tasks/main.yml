- name: Copy the package
  ansible.builtin.copy:
    src: "{{ kermes_package }}"
    dest: /var/cache/{{ kermes_package | basename }}
    mode: "0644"

- name: Install the Debian package
  ansible.builtin.apt:
    deb: /var/cache/{{ kermes_package | basename }}
  when: kermes_package.endswith('.deb')

- name: Install the RPM
  ansible.builtin.dnf:
    name: /var/cache/{{ kermes_package | basename }}
    disable_gpg_check: true
  when: kermes_package.endswith('.rpm')

- name: Look for an existing cluster
  ansible.builtin.stat:
    path: /etc/ceph/ceph.conf
  register: kermes_conf

- name: Choose the host from which the others get /etc/ceph
  ansible.builtin.set_fact:
    kermes_source: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('kermes_conf.stat.exists')
         | map(attribute='inventory_hostname') | first | default(ansible_play_hosts[0]) }}

- name: Create the cluster
  ansible.builtin.command:
    argv: "{{ ['kermes', 'cluster', 'bootstrap'] + kermes_monitors }}"
  when: inventory_hostname == kermes_source and not kermes_conf.stat.exists
  changed_when: true

- name: Read the configuration and the key of client.admin
  ansible.builtin.slurp:
    src: /etc/ceph/{{ item }}
  loop: [ceph.client.admin.keyring, ceph.conf]
  delegate_to: "{{ kermes_source }}"
  run_once: true
  register: kermes_files
  no_log: true

- name: Give them to the hosts that have none
  ansible.builtin.copy:
    content: "{{ item.content | b64decode }}"
    dest: "{{ item.source }}"
    mode: "{{ '0644' if item.item == 'ceph.conf' else '0600' }}"
    force: false
  loop: "{{ kermes_files.results }}"
  no_log: true

# The monitors are upgraded in a task of their own, because OSDs wait for hosts that Ansible may not have reached yet.
- name: Start the monitors, restart outdated daemons, and add the OSDs
  ansible.builtin.include_tasks: command.yml
  loop:
    - [cluster, join]
    - [cluster, upgrade, --monitors-only]
    - [cluster, upgrade]
    - "{{ kermes_devices and ['osd', 'add'] + kermes_devices + (['--encrypt'] if kermes_encrypt | bool else []) }}"
  when: item | length > 0
