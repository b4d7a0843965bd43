---
- name: Remove the absent masters
  when: sentineld_absent_masters | length > 0
  run_once: true # noqa: run-once[task]
  block:
    - name: List the masters
      ansible.builtin.command: sentinelctl masters --output json
      register: sentineld_master_list
      changed_when: false
      check_mode: false

    - name: Remove each absent master
      ansible.builtin.command:
        argv: "{{ ['sentinelctl'] + (['master'] if ansible_check_mode else ['remove', '--yes']) + ['--', item] }}"
      loop: "{{ sentineld_absent_masters }}"
      when: item in (sentineld_master_list.stdout | from_json).masters | map(attribute='name')
      changed_when: true
      check_mode: false

- name: Apply the masters
  when: sentineld_present_masters | length > 0
  run_once: true # noqa: run-once[task]
  block:
    - name: Run sentinelctl apply
      ansible.builtin.command:
        cmd: sentinelctl apply - --output json {{ '--dry-run' if ansible_check_mode else '' }}
        stdin: "{{ lookup('ansible.builtin.template', 'masters.conf.j2') }}"
      register: sentineld_apply
      changed_when: false
      failed_when: false
      check_mode: false
      no_log: true

    # A dry run exits with 5 if there are differences. sentinelctl masks the passwords in its output.
    - name: Report the error of sentinelctl apply
      ansible.builtin.fail:
        msg: "{{ sentineld_apply.stderr | default(sentineld_apply.msg) }} {{ sentineld_apply.stdout | default('') }}"
      when: sentineld_apply.rc | default(1) not in ([0, 5] if ansible_check_mode else [0])

    - name: Report the changed masters
      ansible.builtin.debug:
        msg: "{{ (sentineld_apply.stdout | from_json).masters }}"
      changed_when: true
      when: sentineld_apply.rc == 5 or (sentineld_apply.stdout | from_json).changed
