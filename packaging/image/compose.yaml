# Three members and a bridge, each in a container of its own, with credentials and encrypted connections. No port is published.
#
#     make image && docker load -i build/raft-kv-image.tar
#     docker compose -f packaging/image/compose.yaml up -d
#     docker compose -f packaging/image/compose.yaml exec bridge raftctl status
#
# `down` keeps keys and data, and `down -v` deletes them. All containers share one host, so this does not survive the loss of that host.
#
# An application finds the socket at /run/raft/kv.sock when its service has these lines:
#
#     volumes: ["socket:/run/raft"]
#     group_add: ["7401"]

x-raft: &raft
  image: localhost/raft-kv
  pull_policy: never
  restart: unless-stopped
  cap_drop: [ALL]
  networks: [cluster]
  depends_on:
    keys: {condition: service_completed_successfully}

services:
  # Makes the configuration and the keys at the first start. Every other container sees only its own private keys.
  keys:
    image: localhost/raft-kv
    pull_policy: never
    user: root
    network_mode: none
    environment: {CLUSTER_NAME: example}
    command: [raft-make-keys, /keys, member1, member2, member3]
    volumes: ["keys1:/keys/member1", "keys2:/keys/member2", "keys3:/keys/member3", "bridge-keys:/keys/bridge"]

  member1:
    <<: *raft
    command: [raftd, --config, /etc/raft/raft.conf, --id, "1"]
    volumes: ["keys1:/etc/raft", "data1:/var/lib/raft/1"]

  member2:
    <<: *raft
    command: [raftd, --config, /etc/raft/raft.conf, --id, "2"]
    volumes: ["keys2:/etc/raft", "data2:/var/lib/raft/2"]

  member3:
    <<: *raft
    command: [raftd, --config, /etc/raft/raft.conf, --id, "3"]
    volumes: ["keys3:/etc/raft", "data3:/var/lib/raft/3"]

  bridge:
    <<: *raft
    command: [raft-bridge, --config, /etc/raft/raft.conf]
    volumes: ["bridge-keys:/etc/raft", "bridge-state:/var/lib/raft/bridge", "socket:/run/raft"]

networks:
  cluster: {internal: true}

volumes:
  keys1:
  keys2:
  keys3:
  data1:
  data2:
  data3:
  bridge-keys:
  bridge-state:
  socket:
