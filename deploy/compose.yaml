# Three servers on one machine:
#   deno task compile && docker build -t trilog -f deploy/Containerfile dist
#   docker compose -f deploy/compose.yaml up -d
# Clients on the host use localhost:19001,localhost:19002,localhost:19003.
# Clients in this network use trilog-1:9001,trilog-2:9001,trilog-3:9001.
# There is no token, so the ports are published on the host's loopback address only.
name: trilog

x-server: &server
  image: trilog
  pull_policy: never
  restart: unless-stopped
  read_only: true
  # Each server keeps within this limit. docs/production.md#choose-a-size has a table of sizes.
  mem_limit: 512m

services:
  trilog-1:
    <<: *server
    command:
      - server
      - --id=trilog-1
      - --listen=0.0.0.0:9001
      - --advertise=trilog-1:9001
      - --public-listen=0.0.0.0:9002
      - --public=localhost:19001
      - --join=trilog-1:9001,trilog-2:9001,trilog-3:9001
      - --data=/var/lib/trilog/data
      - --insecure
    ports:
      - "127.0.0.1:19001:9002"
    volumes:
      - data-1:/var/lib/trilog

  trilog-2:
    <<: *server
    command:
      - server
      - --id=trilog-2
      - --listen=0.0.0.0:9001
      - --advertise=trilog-2:9001
      - --public-listen=0.0.0.0:9002
      - --public=localhost:19002
      - --join=trilog-1:9001,trilog-2:9001,trilog-3:9001
      - --data=/var/lib/trilog/data
      - --insecure
    ports:
      - "127.0.0.1:19002:9002"
    volumes:
      - data-2:/var/lib/trilog

  trilog-3:
    <<: *server
    command:
      - server
      - --id=trilog-3
      - --listen=0.0.0.0:9001
      - --advertise=trilog-3:9001
      - --public-listen=0.0.0.0:9002
      - --public=localhost:19003
      - --join=trilog-1:9001,trilog-2:9001,trilog-3:9001
      - --data=/var/lib/trilog/data
      - --insecure
    ports:
      - "127.0.0.1:19003:9002"
    volumes:
      - data-3:/var/lib/trilog

volumes:
  data-1:
  data-2:
  data-3:
