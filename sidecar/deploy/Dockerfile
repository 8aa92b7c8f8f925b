# The agent's image: one static binary, root certificates, and an unprivileged user. From the root of the repository:
#
#   docker build -f sidecar/deploy/Dockerfile -t muster .
#
# The binary links glibc statically, which must be 2.34 or later. It resolves names from /etc/hosts and DNS, and loads no
# NSS module, even if it is copied into another image.
#
# Docker's legacy builder builds every stage, even an unused one, so each stage must work with the command above.

FROM rust:1-bookworm AS build
WORKDIR /src
COPY . .
RUN RUSTFLAGS="-C target-feature=+crt-static" \
    cargo build --release --locked --package muster-cluster --bin muster --target "$(rustc -vV | sed -n 's/^host: //p')" \
    && mkdir -p /image/empty/run/muster /image/empty/var/lib/muster \
    && cp target/*/release/muster /image/muster

FROM scratch
COPY --from=build /image/muster /usr/bin/muster
# The authorities that an HTTPS check trusts by default.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build --chown=65532:65532 /image/empty/ /
ENV MUSTER_SOCKET=/run/muster/muster.sock
# The default data directory is below this one. As a volume, it is writable even with a read-only root file system.
ENV STATE_DIRECTORY=/var/lib/muster
VOLUME /var/lib/muster
USER 65532:65532
ENTRYPOINT ["/usr/bin/muster"]
CMD ["agent"]
# Liveness, not readiness: an orchestrator that restarts unhealthy containers would otherwise also restart the
# survivors of a lost quorum. The health log shows the reason for a failure.
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 \
    CMD ["/usr/bin/muster", "status", "--alive"]
