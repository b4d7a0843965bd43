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

    - name: Wait until the host is undrained
      ansible.builtin.shell: >-
        . /etc/default/sentineld-host-drain &&
        sentinelctl status --wait healthy --max-wait 5m &&
        sentinelctl host undrain "$HOST" --reason "host shutdown" --wait
      changed_when: false
