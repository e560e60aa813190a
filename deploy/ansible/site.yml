# ansible-playbook -i inventory.yml site.yml
- name: Install, extend or upgrade a Kermes cluster
  hosts: kermes
  become: true
  any_errors_fatal: true
  roles:
    - kermes
