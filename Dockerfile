# The bundled server and command line on the slim Node image, without node_modules or root.
# Build: docker build -t jackdaw:dev .
# The version of Node is that of package.json, because the server uses internal interfaces of Node.
# The bundle is the same for all platforms, so this stage needs no emulation.
FROM --platform=$BUILDPLATFORM node:26.15.1-trixie-slim AS build
WORKDIR /build
COPY package.json package-lock.json tsconfig.json ./
COPY packages/client/package.json packages/client/
COPY packages/console/package.json packages/console/
# No install scripts, because the package `node` would download another copy of Node.
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY LICENSE ./
COPY scripts/bundle.ts scripts/licenses.ts scripts/
COPY scripts/licenses scripts/licenses
COPY proto proto
COPY packages packages
COPY src src
RUN node packages/console/build.ts && node scripts/bundle.ts

FROM node:26.15.1-trixie-slim
LABEL org.opencontainers.image.title="Jackdaw" \
      org.opencontainers.image.description="A Kubernetes-native replicated in-memory cache: any pod serves any key" \
      org.opencontainers.image.licenses="MIT"
RUN apt-get update && apt-get install --yes --no-install-recommends libjemalloc2 \
    && rm -rf /var/lib/apt/lists/*
# src/launcher/node-flags.ts explains the variables that let released memory go back to the system.
# NODE_OPTIONS keeps the command line small, which shares the memory of a pod with the server.
ENV NODE_ENV=production \
    NODE_OPTIONS="--max-old-space-size-percentage=25 --max-semi-space-size=2" \
    LD_PRELOAD=libjemalloc.so.2 \
    MALLOC_CONF=narenas:1,dirty_decay_ms:100,background_thread:true \
    JACKDAW_HOST="*" \
    JACKDAW_PROTECTED_MODE=off \
    JACKDAW_DATA_DIR=/data
WORKDIR /app
COPY --from=build /build/dist ./
# `kubectl exec jackdaw-0 -- jackdaw get some-key`
RUN ln -s /app/jackdaw-cli.js /usr/local/bin/jackdaw
# Node's compile cache is filled here, because the root file system is read-only in a pod. A
# portable cache works for every user id, but not with NODE_COMPILE_CACHE_READONLY (Node 26.15).
# Node creates its files for their owner only.
ENV NODE_COMPILE_CACHE=/app/compile-cache \
    NODE_COMPILE_CACHE_PORTABLE=1
RUN node --max-old-space-size-percentage=25 --max-semi-space-size=2 --expose-gc --disable-warning=ExperimentalWarning --v8-pool-size=1 \
    --heap-growing-percent=100 --no-parallel-scavenge main.js --version \
    && node jackdaw-cli.js --version && chmod -R a+rX compile-cache
# `docker restart` keeps the entries here, and a volume keeps them longer. Without a writable /data,
# set JACKDAW_DATA_DIR to nothing.
RUN mkdir /data && chown 65532:65532 /data
USER 65532:65532
# 8080 HTTP, 6379 and 6380 RESP, 31337 text, 50051 gRPC, 7946 gossip, 7947 streams between
# members, 9090 metrics and health.
EXPOSE 8080 6379 6380 31337 50051 7946/tcp 7946/udp 7947 9090
# The server is process 1 and handles SIGTERM and SIGINT itself. The entry point of the base image
# would start a shell first. All flags of the server are here, because tracing agents replace
# NODE_OPTIONS. src/launcher/node-flags.ts explains them. The heap gets only a quarter of the
# memory, because entries are stored outside it. The compile cache above needs the same flags.
ENTRYPOINT ["node", "--max-old-space-size-percentage=25", "--max-semi-space-size=2", "--expose-gc", "--disable-warning=ExperimentalWarning", "--v8-pool-size=1", "--heap-growing-percent=100", "--no-parallel-scavenge", "/app/main.js"]
