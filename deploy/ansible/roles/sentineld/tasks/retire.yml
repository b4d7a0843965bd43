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
    sentineld_missing_nodes: >-
      {{ sentineld_addresses | difference((sentineld_node_list.stdout | from_json).nodes | map(attribute='grpc.host')) }}
    sentineld_stranded_masters: >-
      {{ (sentineld_master_list.stdout | from_json).masters | selectattr('address.host', 'in', sentineld_retired_hosts)
         | map(attribute='name') | list }}
  block:
    # With --limit, the new host may not be part of this run.
    - name: Refuse to remove a node before its replacement has joined
      ansible.builtin.fail:
        msg: "Nothing was removed, because these hosts have no node yet: {{ sentineld_missing_nodes | join(', ') }}"
      when: sentineld_retired_nodes | length > 0 and sentineld_missing_nodes | length > 0 and not ansible_check_mode

    - name: Refuse to remove a host that has a master
      ansible.builtin.fail:
        msg: >-
          Nothing was removed, because these masters are on a retired host: {{ sentineld_stranded_masters | join(', ') }}.
          Drain that host first.
      when: sentineld_stranded_masters | length > 0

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
