---
- name: List the nodes
  ansible.builtin.command: sentinelctl nodes --output json
  register: sentineld_node_list
  changed_when: false
  check_mode: false

- name: List the Redis instances
  ansible.builtin.command: sentinelctl masters --output json
  register: sentineld_master_list
  changed_when: false
  check_mode: false

- name: Remove the retired nodes and replicas
  vars:
    sentineld_retired_nodes: >-
      {{ (sentineld_node_list.stdout | from_json).nodes | selectattr('grpc.host', 'in', sentineld_retired_hosts)
         | map(attribute='node_id') | list }}
    sentineld_retired_instances: >-
      {{ (sentineld_master_list.stdout | from_json).masters | map(attribute='instances') | flatten
         | map(attribute='address') | selectattr('host', 'in', sentineld_retired_hosts) | list }}
  block:
    - name: Report the removals in check mode
      ansible.builtin.debug:
        msg: "{{ item }} would be removed."
      loop: "{{ sentineld_retired_nodes + sentineld_retired_instances }}"
      changed_when: true
      when: ansible_check_mode

    - name: Remove the retired nodes
      ansible.builtin.command:
        argv: [sentinelctl, node, remove, --if-exists, --yes, --, "{{ item }}"]
      loop: "{{ sentineld_retired_nodes }}"
      changed_when: true

    # Without --yes, the command refuses a quarantined replica, which may have the only copy of some data.
    - name: Forget the retired replicas
      ansible.builtin.command:
        argv: [sentinelctl, forget, "{{ '[' ~ item.host ~ ']' if ':' in item.host else item.host }}:{{ item.port }}"]
      loop: "{{ sentineld_retired_instances }}"
      changed_when: true
