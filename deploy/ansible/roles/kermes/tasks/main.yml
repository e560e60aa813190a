- name: Check the hosts before any is changed
  ansible.builtin.import_tasks: check.yml

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ kermes_package }}"
    dest: /var/cache/{{ kermes_package | basename }}
    mode: "0644"
  register: kermes_copy

- name: Install the Debian package
  ansible.builtin.apt:
    deb: /var/cache/{{ kermes_package | basename }}
  when: kermes_package.endswith('.deb')
  register: kermes_deb

- name: Install the RPM
  ansible.builtin.dnf:
    name: /var/cache/{{ kermes_package | basename }}
    disable_gpg_check: true
  when: kermes_package.endswith('.rpm')
  register: kermes_rpm

- name: Install another build of the installed version, which both modules skip
  ansible.builtin.command: >-
    {{ 'dpkg --force-confold --install' if kermes_package.endswith('.deb') else 'rpm --upgrade --replacepkgs --replacefiles' }}
    /var/cache/{{ kermes_package | basename | quote }}
  when: kermes_copy is changed and kermes_deb is not changed and kermes_rpm is not changed
  changed_when: true

- name: Install the tools
  ansible.builtin.package:
    name: "{{ kermes_tools }}"
  register: kermes_installed
  ignore_errors: true

- name: Install the tools from new package lists
  ansible.builtin.package:
    name: "{{ kermes_tools }}"
    update_cache: true
  when: kermes_installed is failed

# This fails if the monitors are Ceph's, before their key is copied.
- name: Start the monitors of an existing cluster
  ansible.builtin.include_tasks: command.yml
  loop:
    - [cluster, join]
  when: kermes_conf.stat.exists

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
