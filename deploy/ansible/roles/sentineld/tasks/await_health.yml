---
- name: Wait until the cluster is healthy (override with sentineld_ignore_health)
  ansible.builtin.command: sentinelctl status --wait healthy --max-wait {{ sentineld_wait_seconds | int }}s
  changed_when: false
  when: not sentineld_ignore_health | bool
