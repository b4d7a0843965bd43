---
- name: Report the setup in check mode
  ansible.builtin.debug:
    msg: The node would be installed, configured and started.
  changed_when: true
  when: ansible_check_mode

- name: Set up the node
  when: not ansible_check_mode
  block:
    - name: Install the package
      ansible.builtin.import_tasks: package.yml

    - name: Install the configuration
      ansible.builtin.import_tasks: init.yml
      vars:
        sentineld_dry_run: false

    - name: Start the node
      ansible.builtin.systemd:
        name: sentineld.service
        state: started
        enabled: true

    - name: Clear the pending restart
      ansible.builtin.file:
        path: "{{ sentineld_restart_marker }}"
        state: absent
      when: sentineld_host.restart_pending

    - name: Wait for the node
      ansible.builtin.import_tasks: await_member.yml
