# The server in a small image: built in one stage, run in another without a compiler, a shell's need or root.
#
#   docker build -t serverv2 .
#
# Bases are arguments, for whoever takes them from a registry of their own. The first one needs cargo, a C compiler and
# Debian's certificate authorities, the second one the C library.
ARG BUILD_BASE=rust:1-slim-bookworm
ARG RUNTIME_BASE=debian:bookworm-slim

FROM ${BUILD_BASE} AS build
WORKDIR /build
ENV CARGO_PROFILE_RELEASE_LTO=thin
# Dependencies first, with nothing of ours but the manifests: this layer is built again only when they change.
COPY Cargo.toml Cargo.lock ./
COPY raft/Cargo.toml raft/
COPY raft/machine/Cargo.toml raft/machine/
COPY raft/sim/Cargo.toml raft/sim/
COPY raft/uncounted raft/uncounted/
COPY storage/Cargo.toml storage/
COPY rules/Cargo.toml rules/
COPY rules/maths/Cargo.toml rules/maths/
COPY chaos/Cargo.toml chaos/
COPY crates/base/Cargo.toml crates/base/
COPY crates/battle/Cargo.toml crates/battle/
COPY crates/config/Cargo.toml crates/config/
COPY crates/gateway/Cargo.toml crates/gateway/
COPY crates/node/Cargo.toml crates/node/
COPY crates/stores/Cargo.toml crates/stores/
COPY crates/testkit/Cargo.toml crates/testkit/
RUN for crate in . crates/* raft raft/machine raft/sim storage rules rules/maths chaos; do mkdir -p $crate/src && touch $crate/src/lib.rs; done \
 && echo 'fn main() {}' | tee src/main.rs src/build.rs > chaos/src/main.rs \
 && cargo build --locked --release --bin serverv2 \
 && rm -rf src crates raft storage rules chaos
COPY . .
# Newer than what stood in their place.
ARG SERVERV2_COMMIT
RUN find src crates raft storage rules -name '*.rs' -exec touch {} + \
 && cargo build --locked --release --bin serverv2 \
 && install -D -s target/release/serverv2 /out/bin/serverv2 \
 && mkdir -p /out/data

FROM ${RUNTIME_BASE}
# Whom to believe when Redis or a database shows a certificate.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/bin/serverv2 /usr/local/bin/serverv2
COPY --from=build --chown=10001:10001 /out/data /data
USER 10001:10001
WORKDIR /data
VOLUME /data
ENV DATA_DIR=/data BIND_HOST=0.0.0.0
# Players; other nodes.
EXPOSE 8102 18102
# What /ready says: not while it waits for other nodes, nor when it drains.
HEALTHCHECK --interval=2s --timeout=3s --start-period=30s --retries=3 CMD ["serverv2", "ready", "--timeout", "2"]
ENTRYPOINT ["serverv2"]
CMD ["run"]
