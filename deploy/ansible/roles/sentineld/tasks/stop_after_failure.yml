---
- name: Stop if the upgrade or restart of another node has failed
  ansible.builtin.fail:
    msg: The run stops, because {{ sentineld_unfinished_hosts | join(', ') }} has failed. See the error above.
  when: sentineld_unfinished_hosts | length > 0
