# Lets the nodes of compose.yml take the releases of `tideline deploy`. Whoever may deploy can run any code on them, so this file also gives
# them users, TLS and a join secret. docs/operations.md has the commands that fill the folder of secrets.
#
#   SECRETS=/PATH/OF/secrets docker compose -f deploy/compose.yml -f deploy/compose-deploys.yml up --build

x-secrets: &secrets ['${SECRETS:?set it to the absolute path of the folder of secrets}:/secrets:ro']

x-node: &node
  environment:
    TIDELINE_DEPLOYS: 'true'
    TIDELINE_INSECURE: 'false'
    TIDELINE_TLS_CERT: /secrets/node.pem
    TIDELINE_TLS_KEY: /secrets/node.key
    TIDELINE_ADMIN_PASSWORD_FILE: /secrets/admin-password
    TIDELINE_JOIN_SECRET_FILE: /secrets/join-secret
  volumes: *secrets

services:
  node-1: *node
  node-2: *node
  node-3: *node

  cli:
    environment:
      TIDELINE_TLS: 'true'
      NODE_EXTRA_CA_CERTS: /secrets/node.pem
      TIDELINE_USER: admin
      TIDELINE_PASSWORD: ${TIDELINE_PASSWORD:-}
    volumes: *secrets
