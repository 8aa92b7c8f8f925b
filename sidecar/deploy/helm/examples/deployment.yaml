# A Deployment of three pods, each with Muster as a native sidecar (an init container that keeps running; Kubernetes 1.29 or later).
# The headless service resolves to all pods, and is used as the seed. No RBAC permissions are needed.
#
# The container `app` attaches as an app, waits for the lock `leader`, and runs `muster watch` while it holds the lock.
# Replace it with your own. All traffic is encrypted with the key in this secret:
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
      image: muster
      imagePullPolicy: IfNotPresent
      args: [attach, --name, app, --, muster, lock, leader, --, muster, watch]
      resources:
        requests: { cpu: 10m, memory: 16Mi }
        limits: { memory: 64Mi }
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
