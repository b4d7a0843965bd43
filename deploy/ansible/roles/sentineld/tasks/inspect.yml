---
- name: Check the variables
  ansible.builtin.assert:
    that: sentineld_rules[item]
    fail_msg: "{{ item }}"
    quiet: true
  loop: "{{ sentineld_rules | dict2items | rejectattr('value') | map(attribute='key') | list }}"
  any_errors_fatal: true
  vars:
    sentineld_rules:
      sentineld_package must name a .deb or .rpm file: "{{ sentineld_package_format in ['.deb', '.rpm'] }}"
      sentineld_cluster_secret, sentineld_admin_password and sentineld_app_password must be set: >-
        {{ [sentineld_cluster_secret, sentineld_admin_password, sentineld_app_password] is all }}
      The host must be in the group sentineld_group, and sentineld_address may be set only in the inventory: >-
        {{ sentineld_address in sentineld_addresses }}
      The role sets up only voters, so sentineld_config must not have node-role observer: >-
        {{ sentineld_config is not search('(?im)^ *node-role +observer') }}
      A host in sentineld_retired_hosts must be removed from the inventory: >-
        {{ sentineld_retired_hosts | intersect(sentineld_addresses) | length == 0 }}
      The names in sentineld_masters may contain only letters, digits and the characters _.:-: >-
        {{ sentineld_masters | reject('match', '[A-Za-z0-9_.:-]+$') | list | length == 0 }}
      Each master in sentineld_masters needs a host that is not in sentineld_retired_hosts: >-
        {{ sentineld_present_masters | map('extract', sentineld_masters) | selectattr('host', 'defined')
           | rejectattr('host', 'in', sentineld_retired_hosts) | list | length == sentineld_present_masters | length }}

# The task that reads these files hides its errors.
- name: Check that the host has a certificate
  ansible.builtin.fail:
    msg: "{{ sentineld_tls_file }} does not exist. Create it with sentinelctl tls init, and the same --dir as before."
  loop: "{{ ['ca.crt', 'node.crt', 'node.key'] if sentineld_tls_dir else [] }}"
  when: query('ansible.builtin.fileglob', sentineld_tls_file) | length == 0
  any_errors_fatal: true
  vars:
    sentineld_tls_file: "{{ [sentineld_tls_dir, sentineld_address, item] | path_join }}"

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ sentineld_package }}"
    dest: "{{ sentineld_package_copy }}"
    mode: "0644"
  diff: false
  register: sentineld_copied

- name: Inspect the host
  ansible.builtin.command:
    cmd: sh -s
    stdin: "{{ lookup('ansible.builtin.template', 'inspect.sh.j2') }}"
  register: sentineld_inspection
  changed_when: false
  check_mode: false

- name: Refuse to replace a manual setup
  ansible.builtin.fail:
    msg: >-
      This node was set up without the role, which would replace its configuration and its users. Put its secrets and
      settings into the role's variables, and run the playbook once with --extra-vars sentineld_take_over=true.
  when: sentineld_host.unmanaged and not sentineld_take_over | bool
  any_errors_fatal: true

- name: Record whether the node is running
  ansible.builtin.set_fact:
    sentineld_was_running: "{{ sentineld_host.running }}"
    sentineld_restarting: false
