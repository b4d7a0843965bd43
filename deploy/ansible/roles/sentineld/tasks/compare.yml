---
- name: Compare the configuration
  ansible.builtin.import_tasks: init.yml
  vars:
    sentineld_dry_run: true

- name: Record whether the node needs a restart
  ansible.builtin.set_fact:
    sentineld_needs_restart: "{{ sentineld_files.restart_needed }}"

- name: Install the changes that need no restart
  ansible.builtin.include_tasks: init.yml
  vars:
    sentineld_dry_run: false
  when: not ansible_check_mode and sentineld_changed_files | length > 0 and not sentineld_needs_restart
