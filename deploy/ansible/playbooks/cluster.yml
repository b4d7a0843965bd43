---
# Do not add "serial". A new cluster needs all nodes, and the role itself restarts them one at a time.
- name: Manage the sentineld cluster
  hosts: sentineld
  become: true
  gather_facts: false
  roles:
    - raftsentinel.sentineld.sentineld
