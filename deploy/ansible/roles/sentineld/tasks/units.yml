---
# The command exits with 4 until the cluster has discovered the host's instances. In check mode, it never discovers
# those of a new master.
- name: Enable safe restarts
  ansible.builtin.command: sentinelctl safe-restart enable --output json {{ '--dry-run' if ansible_check_mode else '' }}
  register: sentineld_safe_restart
  until: sentineld_safe_restart.rc != 4 or ansible_check_mode
  retries: 15
  delay: 2
  changed_when: >-
    sentineld_safe_restart.rc != 0
    or (sentineld_safe_restart.stdout | from_json).units | selectattr('changed') | list | length > 0
  failed_when: sentineld_safe_restart.rc not in ([0, 4] if ansible_check_mode else [0])
  check_mode: false
  when: sentineld_safe_restarts | bool

- name: Configure the drain and the backup of the cluster state
  ansible.builtin.lineinfile:
    path: /etc/default/{{ item.file }}
    regexp: ^{{ item.name }}=
    line: "{{ item.name }}={{ item.value }}"
    create: true
    mode: "0600"
  diff: false # An operator may have added credentials to these files.
  loop:
    - file: sentineld-host-drain
      name: HOST
      value: "{{ sentineld_redis_address }}"
      wanted: "{{ sentineld_drain_at_shutdown }}"
    - file: sentineld-host-drain
      name: OPTIONS
      value: "{{ '--return' if sentineld_return_masters | bool else '' }}"
      wanted: "{{ sentineld_drain_at_shutdown }}"
    - file: sentineld-backup
      name: KEEP
      value: "{{ sentineld_backup_keep }}"
      wanted: "{{ sentineld_backup }}"
  loop_control:
    label: "{{ item.file }} {{ item.name }}"
  when: item.wanted | bool

- name: Configure the backups of the Redis data
  ansible.builtin.template:
    src: data-backup.env.j2
    dest: /etc/default/sentineld-data-backup-{{ item }}
    mode: "0600"
  loop: "{{ sentineld_present_masters }}"
  when: sentineld_data_backup | bool
  diff: false
  no_log: true

- name: Enable or disable the units
  ansible.builtin.systemd:
    name: "{{ item.key }}"
    enabled: "{{ item.value | bool }}"
    state: "{{ 'started' if item.value | bool else 'stopped' }}"
  loop: "{{ sentineld_units | dict2items }}"
  vars:
    sentineld_units:
      sentineld.service: true
      sentineld-host-drain.service: "{{ sentineld_drain_at_shutdown }}"
      sentineld-backup.timer: "{{ sentineld_backup }}"

- name: Enable or disable the backups of the Redis data
  ansible.builtin.systemd:
    name: sentineld-data-backup@{{ item }}.timer
    enabled: "{{ sentineld_timer_wanted }}"
    state: "{{ 'started' if sentineld_timer_wanted else 'stopped' }}"
  loop: "{{ sentineld_masters | list }}"
  vars:
    sentineld_timer_wanted: "{{ sentineld_data_backup | bool and item in sentineld_present_masters }}"
