- name: Run kermes {{ item[:3] | join(' ') }}
  ansible.builtin.command:
    argv: "{{ ['kermes'] + item + ['--format=json'] }}"
  register: kermes_result
  changed_when: "'\"changed\":true' in kermes_result.stdout"
