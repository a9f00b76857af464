# Builds a small server image in two stages. The runtime stage has no compiler, needs no shell and does not run as root.
#
#   docker build -t serverv2 .
#
# The base images are build arguments, so that you can use your own registry. The build base needs cargo, a C compiler
# and Debian's CA certificates. The runtime base needs the C library.
ARG BUILD_BASE=rust:1.100-slim-bookworm
ARG RUNTIME_BASE=debian:bookworm-slim

FROM ${BUILD_BASE} AS build
WORKDIR /build
ENV CARGO_PROFILE_RELEASE_LTO=thin
# Build the dependencies first, from the manifests alone, so that this layer is cached until a manifest changes.
COPY Cargo.toml Cargo.lock ./
COPY .cargo .cargo/
COPY raft/Cargo.toml raft/
COPY generator/Cargo.toml generator/
COPY machine/Cargo.toml machine/
COPY raft/sim/Cargo.toml raft/sim/
COPY raft/sim/raft/Cargo.toml raft/sim/raft/
COPY storage/Cargo.toml storage/
COPY rules/Cargo.toml rules/
COPY rules/maths/Cargo.toml rules/maths/
COPY rules/objects/Cargo.toml rules/objects/
COPY chaos/Cargo.toml chaos/
COPY chaos/no-criterion chaos/no-criterion/
COPY tests/source/Cargo.toml tests/source/
COPY crates/base/Cargo.toml crates/base/
COPY crates/battle/Cargo.toml crates/battle/
COPY crates/boardgame/Cargo.toml crates/boardgame/
COPY crates/config/Cargo.toml crates/config/
COPY crates/gateway/Cargo.toml crates/gateway/
COPY platform/Cargo.toml platform/
COPY crates/node/Cargo.toml crates/node/
COPY crates/service/Cargo.toml crates/service/
COPY crates/stores/Cargo.toml crates/stores/
COPY crates/testkit/Cargo.toml crates/testkit/
RUN for crate in . crates/* generator machine platform raft raft/sim storage rules rules/maths rules/objects chaos; do mkdir -p $crate/src && touch $crate/src/lib.rs; done \
 && echo 'fn main() {}' | tee src/main.rs src/build.rs > chaos/src/main.rs \
 && cargo build --locked --release --bin serverv2 \
 && rm -rf src crates generator machine platform raft storage rules chaos
COPY . .
# The commit that `serverv2 --version` prints.
ARG SERVERV2_COMMIT
# Make the sources newer than the placeholders above, so that cargo rebuilds them.
RUN find src crates machine platform raft storage rules -name '*.rs' -exec touch {} + \
 && cargo build --locked --release --bin serverv2 \
 && install -D -s target/release/serverv2 /out/bin/serverv2 \
 && mkdir -p /out/data

FROM ${RUNTIME_BASE}
# CA certificates for verifying Redis and database servers.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/bin/serverv2 /usr/local/bin/serverv2
COPY --from=build --chown=10001:10001 /out/data /data
USER 10001:10001
WORKDIR /data
VOLUME /data
ENV DATA_DIR=/data BIND_HOST=0.0.0.0
# The player port and the peer port.
EXPOSE 8102 18102
# Same result as /ready: unhealthy while the node waits for other nodes or drains.
HEALTHCHECK --interval=2s --timeout=3s --start-period=30s --retries=3 CMD ["serverv2", "ready", "--timeout", "2"]
ENTRYPOINT ["serverv2"]
CMD ["run"]
