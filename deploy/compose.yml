# Three standalone nodes on one machine. For a cluster of separate programs, see ../docker-compose.yml.
#
#   docker compose -f deploy/compose.yml up --build
#   TOPICS=orders:4 VIEWS=/PATH/OF/views-bundle docker compose -f deploy/compose.yml up --build      with the result of `tideline bundle`
#
# To release views with `tideline deploy` instead, add compose-deploys.yml.
#
# If your topics follow or fill a PostgreSQL, put TIDELINE_POSTGRES=postgres://tideline:PASSWORD@HOST/DATABASE into .env beside this file.
#
# Nothing asks for credentials, so ports are published only to this machine. The nodes advertise their names: Kafka and TypeScript clients
# belong on the Compose network.
name: tideline

# Only node-1 builds the image, because several builds of one tag collide.
x-image: &image
  image: tideline
  pull_policy: never

x-node: &node
  <<: *image
  # With on-failure, Docker would not start the nodes after a reboot. A node that was removed from the cluster ends again at each start, so remove its container.
  restart: unless-stopped
  # Longer than TIDELINE_SHUTDOWN_TIMEOUT_MS, so that a stop is a clean one.
  stop_grace_period: 15s

x-environment: &environment
  TIDELINE_JOIN: node-1,node-2,node-3
  TIDELINE_BIND: 0.0.0.0
  TIDELINE_INSECURE: 'true'
  TIDELINE_SHUTDOWN_TIMEOUT_MS: 10s
  # A node does not start with a clock that is further ahead of its logs. After a longer stop, raise this for one start.
  TIDELINE_CLOCK_LEAP_MAX: ${CLOCK_LEAP_MAX:-30d}
  TIDELINE_TOPICS: ${TOPICS:-default}
  TIDELINE_VIEWS: ${VIEWS:+/views}
  TIDELINE_POSTGRES: ${TIDELINE_POSTGRES:-}

services:
  node-1:
    <<: *node
    build: ..
    hostname: node-1
    environment: { <<: *environment, TIDELINE_ADVERTISE_HOST: node-1 }
    volumes: ['node-1:/var/lib/tideline', '${VIEWS:-.}:/views:ro']
    ports: ['127.0.0.1:7400-7404:7400-7404']

  node-2:
    <<: *node
    hostname: node-2
    environment: { <<: *environment, TIDELINE_ADVERTISE_HOST: node-2 }
    volumes: ['node-2:/var/lib/tideline', '${VIEWS:-.}:/views:ro']
    ports: ['127.0.0.1:7500-7504:7400-7404']

  node-3:
    <<: *node
    hostname: node-3
    environment: { <<: *environment, TIDELINE_ADVERTISE_HOST: node-3 }
    volumes: ['node-3:/var/lib/tideline', '${VIEWS:-.}:/views:ro']
    ports: ['127.0.0.1:7600-7604:7400-7404']

  # The command line, which `up` does not start. It has the volume of node-1, the one node that a restore writes (docs/backup.md).
  cli:
    <<: *image
    profiles: [cli]
    entrypoint: [tideline]
    init: true
    environment:
      TIDELINE_ADDRESS: node-1:7401,node-2:7401,node-3:7401
    volumes: ['node-1:/var/lib/tideline', '${BACKUPS:-../backups}:/backups']

volumes:
  node-1:
  node-2:
  node-3:
