# Builds a replica image from a clone: docker build --file deploy/container/Dockerfile --tag barista .
FROM node:26-bookworm-slim AS build
WORKDIR /barista
COPY . .
RUN npm ci --no-audit --no-fund && npm pack --pack-destination /tmp

FROM node:26-bookworm-slim
COPY --from=build /tmp/barista-*.tgz /tmp/
RUN npm install --global --no-audit --no-fund /tmp/barista-*.tgz && rm /tmp/barista-*.tgz \
  && mkdir /data && chown node:node /data
USER node
VOLUME /data
EXPOSE 7070
# On all addresses, the server starts only with BARISTA_JOIN, BARISTA_TLS_CERT or BARISTA_INSECURE=true.
ENV BARISTA_HOST=0.0.0.0 BARISTA_PORT=7070 BARISTA_DATA_DIR=/data BARISTA_METRICS_PORT=9464
HEALTHCHECK --interval=30s --timeout=10s --start-period=10m \
  CMD ["node", "-e", "fetch('http://127.0.0.1:9464/health').then(({ ok }) => process.exit(ok ? 0 : 1))"]
ENTRYPOINT ["barista"]
CMD ["server"]
