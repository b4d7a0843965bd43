---
# Installs the node's files, or only compares them if sentineld_dry_run is true. The result is in sentineld_files.
- name: Run sentinelctl init
  ansible.builtin.command:
    cmd: sh -s
    stdin: "{{ lookup('ansible.builtin.template', 'init.sh.j2') }}"
  register: sentineld_init
  changed_when: false
  failed_when: false
  check_mode: false
  no_log: true

# no_log hides the previous task's errors too. sentinelctl prints no secrets.
- name: Report the error of sentinelctl init
  ansible.builtin.fail:
    msg: "{{ sentineld_init.stderr | default(sentineld_init.msg) }}"
  when: sentineld_init.rc | default(1) != 0

- name: Report the changed files
  ansible.builtin.debug:
    msg: "{{ sentineld_changed_files + sentineld_init.stderr_lines }}"
  changed_when: true
  when: sentineld_changed_files | length > 0 and (ansible_check_mode or not sentineld_dry_run)
