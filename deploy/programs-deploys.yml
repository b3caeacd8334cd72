# Lets the separate programs of ../docker-compose.yml take the releases of `tideline deploy`. Whoever may deploy can run any code on them, so
# this file also gives them users, TLS and a join secret. docs/operations.md has the commands that fill the folder of secrets.
#
#   SECRETS=/PATH/OF/secrets docker compose -f docker-compose.yml -f deploy/programs-deploys.yml up --build

x-secrets: &secrets '${SECRETS:?set it to the absolute path of the folder of secrets}:/secrets:ro'

x-environment: &environment
  TIDELINE_INSECURE: 'false'
  TIDELINE_TLS_CERT: /secrets/node.pem
  TIDELINE_TLS_KEY: /secrets/node.key
  TIDELINE_JOIN_SECRET_FILE: /secrets/join-secret

# A log node only stores the releases, and runs none.
x-log: &log
  environment: *environment
  volumes: [*secrets]

x-materializer: &materializer
  environment: { <<: *environment, TIDELINE_DEPLOYS: 'true' }
  volumes: [*secrets]

services:
  log-1: *log
  log-2: *log
  log-3: *log
  materializer-1: *materializer
  materializer-2: *materializer

  gateway:
    environment:
      <<: *environment
      TIDELINE_DEPLOYS: 'true'
      TIDELINE_ADMIN_PASSWORD_FILE: /secrets/admin-password
    # The gateway unpacks releases in its data directory.
    volumes: [*secrets, 'gateway:/var/lib/tideline']

volumes:
  gateway:
