# One image for all four apps; the command says which, and a standalone node needs none:
#   docker run -p 127.0.0.1:7400:7400 -e TIDELINE_BIND=0.0.0.0 -e TIDELINE_INSECURE=true tideline
#   docker run tideline dist/apps/gateway/src/main.js --join log-1
#   docker exec CONTAINER tideline cluster status
# Options come as flags or as TIDELINE_* variables; see docs/operations.md.
#
# With TIDELINE_DEPLOYS=true, this image takes your views from `tideline deploy`. That needs users and TLS: see deploy/compose-deploys.yml.
#
# To put your views into an image instead, run this in your application:
#   npx tideline bundle src/views.ts
# Then build an image of your own there:
#   FROM tideline
#   COPY views-bundle /app/views
#   ENV TIDELINE_VIEWS=/app/views
#
# A node listens on 127.0.0.1 of its container, where no published port leads, until TIDELINE_BIND says otherwise. Then it wants users and TLS,
# TIDELINE_TLS_ELSEWHERE behind a proxy that ends TLS, or TIDELINE_INSECURE where only trusted programs reach it.

FROM node:26-trixie-slim AS build
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts
COPY tsconfig.json nest-cli.json .swcrc ./
COPY libs libs
COPY apps apps
COPY docs/troubleshooting.md docs/
RUN npm run build && npm prune --omit=dev --ignore-scripts

FROM node:26-trixie-slim
# libuv reads the size of its pool when the process starts: an option would come too late. It writes that many partitions at once.
ENV NODE_ENV=production \
    UV_THREADPOOL_SIZE=16 \
    TIDELINE_DATA_DIR=/var/lib/tideline \
    TIDELINE_LOG_FORMAT=json
WORKDIR /app
COPY --from=build /app/package.json ./
COPY --from=build /app/node_modules node_modules
COPY --from=build /app/dist/image dist
COPY apps/cli/bin apps/cli/bin
COPY LICENSE ./
RUN install -d -o node -g node /var/lib/tideline \
 && ln -s /app/apps/cli/bin/tideline.cjs /usr/local/bin/tideline
USER node
VOLUME /var/lib/tideline
EXPOSE 7400 7401 7402 7403 7404 7405 7410 7411 7420
# It reads the options from the same variables and file as the node, not from flags of the command.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 \
  CMD ["node", "dist/libs/platform/src/health-check.js"]
ENTRYPOINT ["sh", "apps/cli/bin/process-1.sh", "node", "--enable-source-maps", "--max-semi-space-size=64", "--initial-old-space-size=256"]
CMD ["dist/apps/standalone/src/main.js"]
