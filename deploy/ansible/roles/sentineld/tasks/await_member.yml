---
- name: Wait until the node is a voter and knows the leader
  ansible.builtin.command: sentinelctl nodes --output json --local
  register: sentineld_members
  changed_when: false
  until:
    - sentineld_members.rc == 0
    - sentineld_voters | selectattr('leader') | list | length > 0
    - sentineld_voters | selectattr('self') | selectattr('grpc.host', 'eq', sentineld_address) | list | length > 0
  retries: "{{ sentineld_wait_seconds | int // 2 }}"
  delay: 2
  ignore_errors: "{{ sentineld_ignore_health | bool }}"
  vars:
    sentineld_voters: "{{ (sentineld_members.stdout | from_json).nodes | selectattr('voter') | list }}"
