---
# Required: the .deb or .rpm file on the control node. A newer file upgrades the cluster.
sentineld_package: ""

# Required: the secret with which the nodes authenticate each other, the password of the administrator (the user
# sentinelctl), and the password of Sentinel clients. Keep them in Ansible Vault.
sentineld_cluster_secret: ""
sentineld_admin_password: ""
sentineld_app_password: ""

# The inventory group that lists all nodes.
sentineld_group: sentineld

# The address at which other hosts reach this host. To change it, set it in the inventory, for each host.
sentineld_address: "{{ ansible_host | default(inventory_hostname) }}"

# Lines to append to sentineld.conf.
sentineld_config: ""

# A directory on the control node that "sentinelctl tls init ADDRESS..." has written. If it is set, all ports need TLS.
sentineld_tls_dir: ""

# The masters, by name. A master that is not listed is not changed.
#
#   mymaster:
#     host: 10.0.0.1      # The first master. Later, any instance of the group will do.
#     port: 6379
#     quorum: 2           # The default is a majority of the nodes.
#     options:            # The options of "sentinel OPTION NAME VALUE" lines
#       auth-pass: "{{ vault_redis_password }}"
#       down-after-milliseconds: 6000
#     backup_flags: ""    # More flags for "sentinelctl data backup", such as --redis-cacert
#     state: present      # With "absent", the cluster stops monitoring the master.
sentineld_masters: {}

# The addresses of hosts that are gone. Their nodes are removed permanently, and their replicas are forgotten.
sentineld_retired_hosts: []

# Whether this host runs monitored Redis instances, and the host part of their addresses.
sentineld_redis_host: true
sentineld_redis_address: "{{ sentineld_address }}"

# Whether to run "sentinelctl safe-restart enable". The role never disables safe restarts.
sentineld_safe_restarts: "{{ sentineld_redis_host | bool and sentineld_present_masters | length > 0 }}"

# Whether a shutdown or reboot first moves the masters off this host.
sentineld_drain_at_shutdown: "{{ sentineld_redis_host }}"

# Whether those masters return to this host after the boot, with a second switchover.
sentineld_return_masters: false

# Whether this host makes nightly backups of the cluster state and of the Redis data, and how many it keeps.
sentineld_backup: true
sentineld_backup_keep: 14
sentineld_data_backup: "{{ inventory_hostname == groups[sentineld_group] | first }}"
sentineld_data_backup_keep: 7

# How many seconds to wait for a node to join, or for a healthy cluster.
sentineld_wait_seconds: 120

# Upgrade and restart the nodes even if the cluster is not healthy. Set it for one run, with --extra-vars.
sentineld_ignore_health: false

# Replace the configuration of nodes that were set up without this role. Set it for one run, with --extra-vars.
sentineld_take_over: false
