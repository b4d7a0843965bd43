---
- name: Reboot the hosts one at a time
  hosts: sentineld
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tasks:
    - name: Check that the drain at shutdown is active # noqa: command-instead-of-module
      ansible.builtin.command: systemctl is-active sentineld-host-drain.service
      changed_when: false
      check_mode: false

    - name: Wait until the cluster is healthy
      ansible.builtin.command: sentinelctl status --wait healthy --max-wait 5m
      changed_when: false

    - name: Reboot the host
      ansible.builtin.reboot:

    - name: Wait until the undrain unit has finished # noqa: command-instead-of-module
      ansible.builtin.command: systemctl show --property=ExecMainCode,Result sentineld-host-undrain.service
      register: undrain
      # ExecMainCode is 0 until the unit's process has exited.
      until: ansible_check_mode or 'ExecMainCode=0' not in undrain.stdout_lines and 'Result=success' in undrain.stdout_lines
      retries: 150
      delay: 2
      changed_when: false
      check_mode: false

    - name: Wait until the cluster is healthy again
      ansible.builtin.command: sentinelctl status --wait healthy --max-wait 5m
      changed_when: false
