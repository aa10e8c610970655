---
- name: Find the package manager
  ansible.builtin.setup:
    gather_subset: ["!all", "!min", pkg_mgr]
  when: ansible_facts.pkg_mgr is not defined

- name: Add the repository to apt
  when: ansible_facts.pkg_mgr == 'apt'
  block:
    - name: Write the repository's key
      ansible.builtin.copy:
        dest: /usr/share/keyrings/crm.asc
        content: "{{ crm_repository_key | trim }}\n"
        mode: "0644"

    - name: Write the repository's address
      ansible.builtin.copy:
        dest: /etc/apt/sources.list.d/crm.sources
        content: |
          Types: deb
          URIs: {{ crm_repository }}/apt
          Suites: stable
          Components: main
          Signed-By: /usr/share/keyrings/crm.asc
        mode: "0644"
      # The address may have a password.
      diff: false

- name: Add the repository to dnf
  when: ansible_facts.pkg_mgr != 'apt'
  block:
    - name: Write the repository's key
      ansible.builtin.copy:
        dest: /etc/pki/rpm-gpg/RPM-GPG-KEY-crm
        content: "{{ crm_repository_key | trim }}\n"
        mode: "0644"

    - name: Write the repository's address
      ansible.builtin.yum_repository:
        name: crm
        description: crm
        baseurl: "{{ crm_repository }}/rpm"
        gpgkey: file:///etc/pki/rpm-gpg/RPM-GPG-KEY-crm
        gpgcheck: true
        repo_gpgcheck: true
      diff: false

# An installed package is left alone, because crm.cluster.upgrade takes one node at a time.
- name: Install crm
  when: not crm_node.is_installed and not ansible_check_mode
  block:
    - name: Install the package
      ansible.builtin.package:
        name: "{{ crm_package }}"
        update_cache: true

    - name: Look at the machine again
      ansible.builtin.include_tasks: look.yml
