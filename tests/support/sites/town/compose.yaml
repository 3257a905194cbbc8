# Each container serves its name, and under /cgi-bin/peers who answers it. serve.sh does both.
x-usual: &usual
  image: peer:lab
  restart: always
  command: [sh, /serve.sh]
  configs: [{source: serve, target: /serve.sh}]

services:
  front:
    <<: *usual
    environment: {WHO: front}
    ports: ["8080:80"]
    networks: [default, back]
    volumes: [./site:/site:ro]
    depends_on:
      api: {condition: service_healthy}
      migrate: {condition: service_completed_successfully}

  # api and seed form one service, which waits for auth, while auth waits for seed.
  seed:
    <<: *usual
    environment: {WHO: seed}
    networks: [back]
    volumes: [./data/api:/data]
  auth:
    <<: *usual
    environment: {WHO: auth}
    networks: [back]
    depends_on: [seed]
  api:
    <<: *usual
    environment: {WHO: api, SLOW: "3"}
    networks: [back, edge]
    ports: ["127.0.0.1:9090:80"]
    volumes: [./data/api:/data]
    depends_on: [auth]
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1/"], interval: 1s, retries: 20}

  migrate:
    image: peer:lab
    command: [sh, -c, busybox sleep 1]

  game:
    <<: *usual
    environment: {WHO: game}
    ports: ["7007:7/udp", "8081:80"]

  exporter:
    <<: *usual
    environment: {WHO: exporter}
    volumes: [/proc:/host/proc:ro]

  dashboard:
    <<: *usual
    environment: {WHO: dashboard}
    volumes: [/var/run/docker.sock:/var/run/docker.sock]

  editor:
    <<: *usual
    environment: {WHO: editor}
    volumes: [.:/project]
  preview:
    <<: *usual
    environment: {WHO: preview}
    depends_on: [editor]

networks: {back: {internal: true}, edge: {}}
configs: {serve: {file: ./serve.sh}}
