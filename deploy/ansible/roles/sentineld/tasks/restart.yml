---
- name: Stop if a node has failed
  ansible.builtin.import_tasks: stop_after_failure.yml

- name: Report the restart in check mode
  ansible.builtin.debug:
    msg: The node would be {{ 'upgraded' if sentineld_package_outdated else 'restarted' }}, if the cluster is healthy.
  changed_when: true
  when: ansible_check_mode

- name: Upgrade or restart the node
  when: not ansible_check_mode
  block:
    - name: Begin with this node
      ansible.builtin.set_fact:
        sentineld_restarting: true

    - name: Check that the node may stop
      ansible.builtin.import_tasks: await_health.yml

    - name: Upgrade the package
      ansible.builtin.import_tasks: package.yml

    # The previous version of sentinelctl may be unable to compare the files, so this comparison follows the upgrade.
    - name: Compare the configuration after the upgrade
      ansible.builtin.include_tasks: compare.yml
      when: sentineld_package_outdated

    - name: Apply the configuration
      when: sentineld_host.restart_pending or sentineld_needs_restart
      block:
        - name: Record the pending restart
          ansible.builtin.file:
            path: "{{ sentineld_restart_marker }}"
            state: touch
            mode: "0644"

        - name: Install the configuration
          ansible.builtin.import_tasks: init.yml
          vars:
            sentineld_dry_run: false

        - name: Restart the node
          ansible.builtin.systemd:
            name: sentineld.service
            state: restarted

        - name: Clear the pending restart
          ansible.builtin.file:
            path: "{{ sentineld_restart_marker }}"
            state: absent

    - name: Wait for the node
      ansible.builtin.import_tasks: await_member.yml

    - name: Check the cluster after the restart
      ansible.builtin.import_tasks: await_health.yml

    - name: Finish with this node
      ansible.builtin.set_fact:
        sentineld_restarting: false
