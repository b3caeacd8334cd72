# The production shape on one machine: three log nodes, two materializers, one gateway, Postgres as catalog.
#
#   docker compose up --build        then: curl -X PUT 127.0.0.1:7400/v1/views/default/entries/hello -d world
#   TOPICS=orders:4 VIEWS=/PATH/OF/views-bundle docker compose up --build      with the result of `tideline bundle`
#
# To release views with `tideline deploy` instead, add deploy/programs-deploys.yml.
#
# If your topics follow or fill a PostgreSQL, put TIDELINE_POSTGRES=postgres://tideline:PASSWORD@HOST/DATABASE into .env beside this file.
#
# The log nodes found the cluster together at their first start. Containers reach each other over the compose network, where nothing asks for credentials (TIDELINE_INSECURE);
# only the gateway is published, and only to this machine. For Kafka clients on the Compose network, set KAFKA_ADVERTISED=gateway:7405.

x-tideline: &tideline # Only log-1 builds the image, because several builds of one tag collide.
  image: tideline
  pull_policy: never
  # With on-failure, Docker would not start the nodes after a reboot. A node that was removed from the cluster ends again at each start, so remove its container.
  restart: unless-stopped
  # Longer than TIDELINE_SHUTDOWN_TIMEOUT_MS, so that a stop is a clean one.
  stop_grace_period: 15s

x-environment: &environment
  TIDELINE_JOIN: log-1,log-2,log-3
  TIDELINE_BIND: 0.0.0.0
  TIDELINE_INSECURE: 'true'
  TIDELINE_SHUTDOWN_TIMEOUT_MS: 10s
  TIDELINE_LOG_LEVEL: ${LOG_LEVEL:-info}

x-log: &log
  <<: *tideline
  command: [dist/apps/raft-log/src/main.js]

x-log-environment: &log-environment
  <<: *environment
  # A node does not start with a clock that is further ahead of its logs. After a longer stop, raise this for one start.
  TIDELINE_CLOCK_LEAP_MAX: ${CLOCK_LEAP_MAX:-30d}
  TIDELINE_TOPICS: ${TOPICS:-default}

x-materializer: &materializer
  <<: *tideline
  command: [dist/apps/materializer/src/main.js]
  depends_on:
    catalog: { condition: service_healthy }
    log-1: { condition: service_started }
    log-2: { condition: service_started }
    log-3: { condition: service_started }

x-materializer-environment: &materializer-environment
  <<: *environment
  TIDELINE_CATALOG_URL: postgres://tideline:${POSTGRES_PASSWORD:-tideline}@catalog:5432/tideline
  TIDELINE_VIEWS: ${VIEWS:+/views}
  TIDELINE_POSTGRES: ${TIDELINE_POSTGRES:-}

services:
  log-1:
    <<: *log
    build: .
    hostname: log-1
    environment: { <<: *log-environment, TIDELINE_ADVERTISE_HOST: log-1 }
    volumes: ['log-1:/var/lib/tideline']

  log-2:
    <<: *log
    hostname: log-2
    environment: { <<: *log-environment, TIDELINE_ADVERTISE_HOST: log-2 }
    volumes: ['log-2:/var/lib/tideline']

  log-3:
    <<: *log
    hostname: log-3
    environment: { <<: *log-environment, TIDELINE_ADVERTISE_HOST: log-3 }
    volumes: ['log-3:/var/lib/tideline']

  materializer-1:
    <<: *materializer
    hostname: materializer-1
    environment: { <<: *materializer-environment, TIDELINE_ADVERTISE_HOST: materializer-1 }
    volumes: ['materializer-1:/var/lib/tideline', '${VIEWS:-./deploy}:/views:ro']

  materializer-2:
    <<: *materializer
    hostname: materializer-2
    environment: { <<: *materializer-environment, TIDELINE_ADVERTISE_HOST: materializer-2 }
    volumes: ['materializer-2:/var/lib/tideline', '${VIEWS:-./deploy}:/views:ro']

  gateway:
    <<: *tideline
    command: [dist/apps/gateway/src/main.js]
    hostname: gateway
    environment:
      <<: *environment
      TIDELINE_KAFKA_ADVERTISED: ${KAFKA_ADVERTISED:-127.0.0.1:7405}
      # The gateway checks writes against the declarations.
      TIDELINE_VIEWS: ${VIEWS:+/views}
    volumes: ['${VIEWS:-./deploy}:/views:ro']
    ports:
      - 127.0.0.1:7400:7400
      - 127.0.0.1:7401:7401
      - 127.0.0.1:7402:7402
      - 127.0.0.1:7403:7403
      - 127.0.0.1:7404:7404
      - 127.0.0.1:7405:7405
    depends_on:
      materializer-1: { condition: service_started }
      materializer-2: { condition: service_started }

  catalog:
    image: postgres:16-bookworm
    restart: unless-stopped
    environment:
      POSTGRES_USER: tideline
      POSTGRES_DB: tideline
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:-tideline}
    volumes: ['catalog:/var/lib/postgresql/data']
    healthcheck:
      # Over TCP, which the server of the first start, that only makes the database, does not have.
      test: [CMD-SHELL, pg_isready -h 127.0.0.1 -U tideline -d tideline]
      interval: 2s
      timeout: 3s
      retries: 30

volumes:
  log-1:
  log-2:
  log-3:
  materializer-1:
  materializer-2:
  catalog:
