---
- name: Find the package manager
  ansible.builtin.setup:
    gather_subset: ["!all", "!min", pkg_mgr]
  when: ansible_facts.pkg_mgr is not defined

# The files are those of the manual, because apt refuses a second entry with another key.
- name: Add the repository to apt
  when: ansible_facts.pkg_mgr == 'apt'
  block:
    - name: Create apt's folder for keys
      ansible.builtin.file:
        path: /etc/apt/keyrings
        state: directory
        mode: "0755"

    - name: Write the repository's key
      ansible.builtin.copy:
        dest: /etc/apt/keyrings/crm.asc
        content: "{{ crm_repository_key | trim }}\n"
        mode: "0644"

    - name: Write the repository's address
      ansible.builtin.copy:
        dest: /etc/apt/sources.list.d/crm.list
        content: |
          deb [signed-by=/etc/apt/keyrings/crm.asc] {{ crm_repository }}/apt stable main
        mode: "0644"
      # The address may have a password.
      diff: false

- name: Add the repository to dnf
  when: ansible_facts.pkg_mgr != 'apt'
  block:
    - name: Write the repository's key
      ansible.builtin.copy:
        dest: /etc/pki/rpm-gpg/crm.asc
        content: "{{ crm_repository_key | trim }}\n"
        mode: "0644"

    - name: Write the repository's address
      ansible.builtin.yum_repository:
        name: crm
        description: crm
        baseurl: "{{ crm_repository }}/rpm"
        gpgkey: file:///etc/pki/rpm-gpg/crm.asc
        gpgcheck: true
        repo_gpgcheck: true
      diff: false

# An installed package is left alone, because crm.cluster.upgrade takes one node at a time.
- name: Install crm
  when: not crm_node.is_installed and not ansible_check_mode
  block:
    - name: Install the package
      ansible.builtin.package:
        name: "{{ crm_package | crm.cluster.package_name(ansible_facts.pkg_mgr) }}"
        update_cache: true
      # Automatic updates hold the package manager's lock, above all after a first boot.
      register: crm_installation
      until: crm_installation is succeeded
      retries: 12
      delay: 10

    - name: Look at the machine again
      ansible.builtin.include_tasks: look.yml
