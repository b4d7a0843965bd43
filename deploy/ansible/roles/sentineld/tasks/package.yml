---
# An upgrade restarts a running node.
- name: Install the .deb package
  ansible.builtin.apt:
    deb: "{{ sentineld_package_copy }}"
  when: sentineld_package_outdated and sentineld_package_format == '.deb'

- name: Install the .rpm package
  ansible.builtin.dnf:
    name: "{{ sentineld_package_copy }}"
    disable_gpg_check: true # The package is not signed.
  when: sentineld_package_outdated and sentineld_package_format == '.rpm'
