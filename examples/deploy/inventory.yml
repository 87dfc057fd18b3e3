# The seven nodes of docs/operate/production.md, on this machine. In production, each organisation
# lists only its own hosts, removes the two `ansible_` variables, and sets `hive_folder`.
all:
  vars:
    ansible_connection: local
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    hive_folder: "{{ lookup('env', 'PWD') }}/{{ inventory_hostname }}"  # such as /var/lib/hive
    hive_files: "{{ lookup('env', 'PWD') }}/federation"  # federation.toml and its policies
    hive_command: hive
    hive_wait_s: 600
    hive_home: "{{ hive_folder }}/node"
    hive_settings: []
    hive_node_options: >-
      {{ ['--home=' ~ hive_home, '--listen=' ~ hive_listen, '--json']
         + hive_settings | map('regex_replace', '^', '--set=') | list }}

first_nodes:
  hosts:
    acme-1:
      hive_org: acme
      hive_listen: 127.0.0.1:7441
      hive_founder_options: [--region=eu-west, --assertion=hipaa_compliant=true]
    bell-1: { hive_org: bell, hive_listen: "127.0.0.1:7444" }
    corp-1: { hive_org: corp, hive_listen: "127.0.0.1:7446" }

other_nodes:
  hosts:
    acme-2:
      hive_first_node: acme-1
      hive_listen: 127.0.0.1:7442
      hive_settings: ["http=127.0.0.1:7480", http_metrics_agent=prometheus]
    acme-3: { hive_first_node: acme-1, hive_listen: "127.0.0.1:7443" }
    bell-2: { hive_first_node: bell-1, hive_listen: "127.0.0.1:7445" }
    corp-2: { hive_first_node: corp-1, hive_listen: "127.0.0.1:7447" }
