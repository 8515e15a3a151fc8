# A cluster of three members on one machine. See README.md.
name: muster

x-environment: &environment
  MUSTER_LOOKUP__TYPE: file
  MUSTER_LOOKUP__SETTINGS__MEMBERS: muster-1:8848,muster-2:8848,muster-3:8848
  MUSTER_CLUSTER__SECRET: ${CLUSTER_SECRET:?set it in .env, to at least 16 random characters}
  MUSTER_ACCESS__BOOTSTRAP_PASSWORD: ${ADMIN_PASSWORD:?set it in .env, to the first password of the user nacos}
  # Change this to "login" before you publish the ports on another address than loopback.
  MUSTER_ACCESS__CLIENTS: open

x-member: &member
  image: ${MUSTER_IMAGE:-localhost/muster:0.11.0}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Longer than http.shutdown-timeout.
  stop_grace_period: 30s

# SDKs connect to the HTTP port plus 1000 for gRPC, so the published ports keep that distance.
services:
  muster-1:
    <<: *member
    environment:
      <<: *environment
      MUSTER_NODE__ADDRESS: muster-1
    ports: ["127.0.0.1:8848:8848", "127.0.0.1:9848:9848"]
    volumes: ["data-1:/var/lib/muster"]
  muster-2:
    <<: *member
    environment:
      <<: *environment
      MUSTER_NODE__ADDRESS: muster-2
    ports: ["127.0.0.1:8858:8848", "127.0.0.1:9858:9848"]
    volumes: ["data-2:/var/lib/muster"]
  muster-3:
    <<: *member
    environment:
      <<: *environment
      MUSTER_NODE__ADDRESS: muster-3
    ports: ["127.0.0.1:8868:8848", "127.0.0.1:9868:9848"]
    volumes: ["data-3:/var/lib/muster"]

volumes:
  data-1:
  data-2:
  data-3:
