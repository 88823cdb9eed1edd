# Creates the raft-kv cluster "shop", and lets the other hosts join it with tokens.
#
# Install the package on all hosts, and write an inventory with the groups raft_members and raft_clients, in which ansible_host is each
# host's IP address. To add hosts later, append them to their group, and run the playbook again. A run that has nothing to do reports
# changed=0. The playbook never removes a member: if a host is dead or was reinstalled, first follow "Replace a host" in
# raft-kv-operations(7).
#
# The playbook creates a cluster on the first host in raft_members only if every other host is reachable and belongs to no cluster. It
# checks the whole inventory even with --limit, so that it never creates a second cluster.
- hosts: raft_members:raft_clients
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    first: "{{ groups.raft_members[0] }}"
    everyone: "{{ groups.raft_members + groups.raft_clients | default([]) }}"
    is_member: "{{ 'raft_members' in group_names }}"
    replies: "{{ states.results | selectattr('stdout', 'defined') }}"
    unused: "{{ replies | selectattr('stdout', 'eq', 'unused') | map(attribute='item') | list }}"
    in_use: "{{ everyone | reject('in', unused + [first]) | list }}"
    inviters: "{{ replies | selectattr('stdout', 'eq', 'invites') | map(attribute='item') | list }}"
    inviter: "{{ ([first] + inviters) | last }}"
  tasks:
    - name: Look for a cluster
      shell: |
        if grep -i '^\s*peer' /etc/raft/raft.conf | grep -qvF //127.0.0.1:; then
          raftctl invite --list >&2 && echo invites || echo used
        else
          ls /var/lib/raft/[0-9]*/lock || echo unused
        fi
      delegate_to: "{{ item }}"
      loop: "{{ everyone }}"
      run_once: true
      register: states
      check_mode: false
      changed_when: false
      ignore_errors: true
      ignore_unreachable: true
    - name: Avoid a second cluster
      fail:
        msg: "{{ in_use | join(', ') }} may belong to a cluster, but no leader replies."
      when: inviters == [] and in_use != []
    - name: Create the cluster
      command: raftctl init --json --name shop --start {{ ansible_host }}
      when: inviters == [] and inventory_hostname == first
      register: init
      changed_when: init.rc == 0 and (init.stdout | from_json).changed
    - name: Get a token
      command: raftctl invite --json {{ '' if is_member else '--client' }}
      delegate_to: "{{ inviter }}"
      throttle: 1
      when: init is skipped
      register: invite
      changed_when: false
      failed_when: false
      no_log: true
    - when: invite is not skipped and invite.rc == 0
      block:
        - name: Join
          command:
            cmd: raftctl join --json - {{ ansible_host }}
            stdin: "{{ invite.stdout }}"
          register: join
          changed_when: join.rc == 0 and (join.stdout | from_json).changed
          ignore_errors: true
          ignore_unreachable: true
          no_log: true
        - name: Withdraw the token
          command: raftctl invite --revoke {{ (invite.stdout | from_json).id }}
          delegate_to: "{{ inviter }}"
          throttle: 1
          register: revoke
          changed_when: false
          failed_when: false
    - name: Report a failure
      fail:
        msg: "{{ [invite, join, revoke] | map(attribute='stderr', default='') | join(' ') }} {{ join.msg | default('') }}"
      when: invite is not skipped and (join.rc | default(1) != 0 or revoke.rc not in [0, 1])
