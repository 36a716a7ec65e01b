# Three nodes with their services on one host. docs/containers.md says how to create the two secrets.
name: watchword

x-node: &node
  image: ${WATCHWORD_IMAGE:-watchword:latest}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  # Lets the web pages and the LDAP proxy use their standard ports without root.
  sysctls: {net.ipv4.ip_unprivileged_port_start: "0"}
  stop_grace_period: 90s
  environment:
    WATCHWORD_PEERS: watchword-1,watchword-2,watchword-3
    WATCHWORD_BACKUPS: /backups
    WATCHWORD_WAIT_FOR_REPAIR: "true"
  secrets:
    - {source: kek, target: /run/secrets/watchword/kek}
    - {source: join-secret, target: /run/secrets/watchword/join-secret}
  healthcheck:
    test:
      - CMD
      - python3
      - -c
      - import http.client as h; c = h.HTTPConnection("127.0.0.1", 7402); c.request("GET", "/readyz"); exit(c.getresponse().status != 200)
    interval: 10s
    start_period: 60s

services:
  watchword-1:
    <<: *node
    hostname: watchword-1
    volumes: ["data-1:/data", "backups:/backups"]
    ports: ["1812:1812/udp", "636:636", "389:389", "443:443", "80:80"]
  watchword-2:
    <<: *node
    hostname: watchword-2
    volumes: ["data-2:/data", "backups:/backups"]
    ports: ["2812:1812/udp", "2636:636"]
  watchword-3:
    <<: *node
    hostname: watchword-3
    volumes: ["data-3:/data", "backups:/backups"]
    ports: ["3812:1812/udp", "3636:636"]

volumes:
  data-1:
  data-2:
  data-3:
  backups:

secrets:
  kek: {file: secrets/kek}
  join-secret: {file: secrets/join-secret}
