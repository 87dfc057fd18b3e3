# Sets up the nodes of inventory.yml with `hive apply`. hive must be installed on each host.
#
#   ansible-playbook -i inventory.yml playbook.yml --tags keys     # prints the lines for the file
#   ansible-playbook -i inventory.yml playbook.yml -e hive_digest=DIGEST
#
# The operator reviews the file with `hive apply federation.toml --dry-run`, which prints DIGEST.
# Never compute it here, or keep it beside the file: whoever can edit the file could then sign.
# docs/operate/deployment.md#ansible explains the variables.

- name: Create each organisation's keys
  hosts: first_nodes
  gather_facts: false
  any_errors_fatal: true
  tags: keys
  tasks:
    - name: Found the federation
      when: hive_founder_options is defined
      ansible.builtin.command:
        argv: "{{ command + hive_founder_options + hive_node_options }}"
      vars:
        command:
          - "{{ hive_command }}"
          - init
          - --if-missing
          - --org={{ hive_org }}
          - --name={{ inventory_hostname }}
      register: founded
      changed_when: founded.rc == 0 and (founded.stdout | from_json).changed

    - name: Create the keys of a newcomer, and read the organisation's entry
      ansible.builtin.command:
        argv: ["{{ hive_command }}", org, entry, "{{ hive_org }}", "--home={{ hive_home }}", --json]
      register: entry
      changed_when: entry.rc == 0 and (entry.stdout | from_json).changed

    - name: Show the entry
      when: entry is not skipped
      ansible.builtin.debug:
        msg: "{{ (entry.stdout | from_json).entry.splitlines() }}"

- name: Start to apply the file
  hosts: first_nodes
  gather_facts: false
  any_errors_fatal: true
  vars:
    apply:
      - "{{ hive_command }}"
      - apply
      - "{{ hive_folder }}/federation/federation.toml"
      - --accept={{ hive_digest }}
      - --secrets={{ hive_folder }}/secrets
      - --up
    allowed: "{{ hive_allow | default([]) | map('regex_replace', '^', '--allow=') }}"
  tasks:
    - name: Require the digest that the operator has accepted
      ansible.builtin.assert:
        that: hive_digest is defined
        fail_msg: Review the file with `hive apply FILE --dry-run`, and pass -e hive_digest=DIGEST.
        quiet: true

    - name: Copy the file and its policies
      ansible.builtin.copy:
        src: "{{ hive_files }}/"
        dest: "{{ hive_folder }}/federation/"
        mode: "0644"
        directory_mode: "0755"

    # Exit code 8 means that it waits for others, and 9 that there is work here.
    - name: Check the digest, and make the plan
      ansible.builtin.command:
        argv: "{{ apply + allowed + hive_node_options + ['--dry-run'] }}"
      register: plan
      check_mode: false
      changed_when: ansible_check_mode and plan.rc == 9
      failed_when: plan.rc not in [0, 8, 9]

    - name: Check that the running node has its settings
      when: plan.rc == 0
      ansible.builtin.command:
        argv: "{{ [hive_command, 'up', '--detach'] + hive_node_options }}"
      register: checked
      changed_when: checked.rc == 0 and (checked.stdout | from_json).changed

    # In the background, because it writes the other nodes' invites and then waits for those nodes.
    - name: Apply the file
      when: plan.rc != 0 and not ansible_check_mode
      ansible.builtin.command:
        argv: "{{ apply + allowed + hive_node_options + ['--wait=' ~ hive_wait_s ~ 's'] }}"
      async: "{{ hive_wait_s | int + 120 }}"
      poll: 0
      register: applying
      changed_when: false

- name: Start the other nodes
  hosts: other_nodes
  gather_facts: false
  vars:
    invite: "{{ hostvars[hive_first_node].hive_folder }}/secrets/{{ inventory_hostname }}.invite"
  tasks:
    - name: See whether the node has joined
      ansible.builtin.stat:
        path: "{{ hive_home }}/first-settings.toml"
      register: joined

    - name: Fetch its invite from the first node
      when: not joined.stat.exists and not ansible_check_mode
      block:
        - name: Wait for the invite
          delegate_to: "{{ hive_first_node }}"
          ansible.builtin.wait_for:
            path: "{{ invite }}"
            timeout: "{{ hive_wait_s }}"

        - name: Read the invite
          delegate_to: "{{ hive_first_node }}"
          ansible.builtin.slurp:
            src: "{{ invite }}"
          register: secret
          no_log: true

    # The invite goes through stdin. A node that has joined needs none.
    - name: Join, and start the node
      ansible.builtin.command:
        argv: "{{ [hive_command, 'up', '--join=-', '--detach'] + hive_node_options }}"
        stdin: "{{ secret.content | default('') | b64decode }}"
      register: started
      changed_when: started.rc == 0 and (started.stdout | from_json).changed
      no_log: true
      failed_when: false

    - name: Report a failed start, without the invite
      when: started is not skipped and started.rc != 0
      ansible.builtin.fail:
        msg: "{{ started.stderr | default(started.msg) }}"

- name: Wait until the file holds
  hosts: first_nodes
  gather_facts: false
  tasks:
    - name: Wait for `hive apply`
      when: applying is not skipped
      ansible.builtin.async_status:
        jid: "{{ applying.ansible_job_id }}"
      register: applied
      until: applied is finished
      retries: "{{ (hive_wait_s | int + 120) // 5 }}"
      delay: 5
      changed_when: applied.rc | default(1) in [0, 8] and (applied.stdout | from_json).changed
