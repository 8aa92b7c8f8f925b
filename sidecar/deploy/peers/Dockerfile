# The app of the Compose file and of the sidecar manifests: the README's program, which prints its peers as they come
# and go. From the root of the repository:
#
#   docker build -f sidecar/deploy/peers/Dockerfile -t muster-peers .

FROM rust:1-bookworm AS wheel
RUN apt-get update && apt-get install --yes --no-install-recommends python3-pip
WORKDIR /src
COPY . .
RUN pip wheel --no-deps --wheel-dir /wheels ./bindings/python

FROM python:3-slim
COPY --from=wheel /wheels /wheels
RUN pip install --no-cache-dir /wheels/muster_cluster-*.whl
COPY bindings/python/examples/peers.py /app/
USER 1000
# Process 1 of a container ignores a signal for which it has no handler, and Python has none for SIGTERM.
STOPSIGNAL SIGINT
CMD ["python", "/app/peers.py"]
