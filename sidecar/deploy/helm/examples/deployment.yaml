# A Deployment of three pods, each with Muster as a native sidecar (an init container that keeps running; Kubernetes 1.29 or later).
# The headless service resolves to all pods, and is used as the seed. No RBAC permissions are needed.
#
# The container `app` runs bindings/python/examples/peers.py, which prints its peers as they come and go:
#   docker build -f sidecar/deploy/peers/Dockerfile -t muster-peers .
# Replace it with your own, as docs/sidecar.md describes. All traffic is encrypted with the key in this secret:
#   muster keys generate keys && kubectl create secret generic muster-keys --from-file=keys

kind: Deployment
cluster: demo
image: { tag: latest }
key: { existingSecret: muster-keys }
fullnameOverride: app
serviceName: muster
selectorLabels: { app.kubernetes.io/name: app-with-muster }
app:
  containers:
    - name: app
      image: muster-peers
      imagePullPolicy: IfNotPresent
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        limits: { memory: 128Mi }
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
