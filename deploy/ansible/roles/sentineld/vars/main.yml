---
# Other hosts' variables do not include the role's defaults, so the default of sentineld_address is repeated here.
sentineld_addresses: >-
  {%- set addresses = [] -%}
  {%- for name in groups[sentineld_group] -%}
  {%- set _ = addresses.append(hostvars[name].sentineld_address | default(hostvars[name].ansible_host) | default(name)) -%}
  {%- endfor -%}
  {{ addresses | sort }}

# Tasks loop over names, because Ansible prints the items of a loop, and a master's options can have a password.
sentineld_absent_masters: >-
  {{ sentineld_masters | dict2items | selectattr('value.state', 'defined') | selectattr('value.state', 'eq', 'absent')
     | map(attribute='key') | list }}
sentineld_present_masters: "{{ sentineld_masters | reject('in', sentineld_absent_masters) | list }}"

sentineld_package_format: "{{ sentineld_package | splitext | last }}"
sentineld_package_copy: /var/cache/sentineld{{ sentineld_package_format }}

# This line of sentineld.conf marks a node that the role manages.
sentineld_managed_line: "# Managed by Ansible. The next run replaces manual changes."

# This file exists from a change of the configuration until the restart, so that the next run finishes an interrupted one.
sentineld_restart_marker: /run/sentineld-restart-pending

# The results of the tasks that inspect a host
sentineld_host: "{{ sentineld_inspection.stdout | from_json }}"
sentineld_package_outdated: "{{ sentineld_copied is changed and ansible_check_mode or not sentineld_host.package_installed }}"
sentineld_files: "{{ sentineld_init.stdout | from_json }}"
sentineld_changed_files: "{{ sentineld_files.files | selectattr('changed') | map(attribute='path') | list }}"

# The hosts whose upgrade or restart has begun and not finished
sentineld_unfinished_hosts: >-
  {{ ansible_play_hosts_all | map('extract', hostvars) | selectattr('sentineld_restarting', 'defined')
     | selectattr('sentineld_restarting') | map(attribute='inventory_hostname') | list }}

sentineld_running_hosts: >-
  {{ ansible_play_batch | map('extract', hostvars) | selectattr('sentineld_was_running')
     | map(attribute='inventory_hostname') | list }}
