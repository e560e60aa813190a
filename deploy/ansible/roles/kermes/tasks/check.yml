- name: Look for an existing cluster
  ansible.builtin.stat:
    path: /etc/ceph/ceph.conf
  register: kermes_conf

- name: Read the host's name, its cluster and its daemons
  ansible.builtin.shell: |
    option() { sed -nE "s/^\s*$1\s*=\s*([^#]*).*/\1/p" /etc/ceph/ceph.conf 2>/dev/null | xargs; }
    uname -n | cut -d. -f1
    option fsid
    option 'mon[ _-]host'
    option 'crush[ _-]location[a-z _-]*'
    ls /var/lib/kermes 2>/dev/null | grep -cE '^(mon|osd)\.' || true
  register: kermes_lines
  changed_when: false
  check_mode: false

- name: Name those facts
  ansible.builtin.set_fact:
    kermes_host: "{{ dict(['name', 'fsid', 'mon_host', 'location', 'daemons'] | zip(kermes_lines.stdout_lines)) }}"

- name: Check the hosts against each other
  vars:
    kermes_hosts: "{{ ansible_play_hosts | map('extract', hostvars, 'kermes_host') | list }}"
    kermes_members: "{{ kermes_hosts | rejectattr('daemons', 'eq', '0') | list }}"
    kermes_address: '(?<![\w.])(\d+(?:\.\d+){3}(?::\d+)?|\[[0-9a-f:]+\](?::\d+)?)'
    # Both lists have no default port and no brackets.
    kermes_named: "{{ kermes_host.mon_host | regex_findall(kermes_address) | map('regex_replace', ':3300$|[][]', '') | list }}"
    kermes_wanted: "{{ kermes_monitors | map('regex_replace', ':3300$|[][]', '') | list }}"
  block:
    - name: Refuse a host whose /etc/ceph may be another cluster's
      ansible.builtin.assert:
        that:
          - kermes_hosts | map(attribute='fsid') | select | unique | list | length < 2
          - >-
            (kermes_host.fsid == kermes_fsid if kermes_fsid else
            kermes_wanted is subset(kermes_named) if kermes_monitors else
            kermes_host.fsid in kermes_members | map(attribute='fsid'))
        fail_msg: >-
          /etc/ceph names cluster {{ kermes_host.fsid }} at {{ kermes_host.mon_host }}. Move it away if that is
          another cluster, or else set kermes_fsid.
        quiet: true
      when: kermes_conf.stat.exists

    - name: Refuse a new cluster in place of the one that is named
      ansible.builtin.assert:
        that: not kermes_fsid or kermes_fsid in kermes_hosts | map(attribute='fsid')
        fail_msg: No host of the play has the /etc/ceph of cluster {{ kermes_fsid }}.
        quiet: true

    - name: Refuse a new host that has the short name of another
      ansible.builtin.assert:
        that: kermes_hosts | selectattr('name', 'eq', kermes_host.name) | list | length == 1
        fail_msg: Several hosts have the name {{ kermes_host.name }}, and would be one failure domain.
        quiet: true
      when: kermes_host.daemons == '0' and not kermes_host.location
