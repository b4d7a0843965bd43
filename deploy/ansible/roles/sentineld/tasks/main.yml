---
- name: Check the variables and inspect the hosts
  ansible.builtin.import_tasks: inspect.yml

# These steps stop no node, so they run on all hosts together, and do not need a healthy cluster.
- name: Set up the nodes that are not running
  ansible.builtin.include_tasks: start.yml
  when: not sentineld_host.running

- name: Compare the configuration of the running nodes
  ansible.builtin.include_tasks: compare.yml
  when: sentineld_host.running and not sentineld_package_outdated

- name: Remove the retired hosts
  ansible.builtin.include_tasks: retire.yml
  when:
    - sentineld_retired_hosts | length > 0
    - ansible_play_batch | length == ansible_play_hosts_all | length # No host has failed, so the new nodes have joined.
    - inventory_hostname == sentineld_running_hosts | first | default('')

# Each host includes the file for a different item, so Ansible runs the files one after the other.
- name: Upgrade or restart the nodes one at a time
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ [inventory_hostname] }}"
  loop_control:
    loop_var: sentineld_turn
  when:
    - sentineld_host.running
    - sentineld_package_outdated or sentineld_host.restart_pending or sentineld_needs_restart

- name: Stop if a node has failed
  ansible.builtin.import_tasks: stop_after_failure.yml

# In check mode, a new or outdated host does not have the commands and units yet.
- name: Set up the masters and the units
  when: not ansible_check_mode or sentineld_host.running and not sentineld_package_outdated
  block:
    - name: Declare the masters
      ansible.builtin.import_tasks: masters.yml

    - name: Set up the units
      ansible.builtin.import_tasks: units.yml
