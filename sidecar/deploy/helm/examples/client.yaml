apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
  labels: { app.kubernetes.io/name: app }
spec:
  replicas: 3
  selector:
    matchLabels: { app.kubernetes.io/name: app }
  template:
    metadata:
      labels: { app.kubernetes.io/name: app }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        # The group that owns the socket, and may use the API as an app. Root could also administer the cluster.
        supplementalGroups: [65532]
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: app
          image: muster
          imagePullPolicy: IfNotPresent
          # Attaches as an app, waits for the lock `leader`, and runs `muster watch` while it holds the lock.
          # The pods on a node share one member, so each needs its own app name. The agent may start later than the pod.
          args: [attach, --name, "$(POD_NAME)", --wait, 5m, --, muster, lock, leader, --, muster, watch]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: MUSTER_SOCKET, value: /run/muster/muster.sock }
          resources:
            requests: { cpu: 10m, memory: 16Mi }
            limits: { memory: 64Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            # Mount the directory, not the socket: a restarted agent creates a new socket.
            - { name: socket, mountPath: /run/muster, readOnly: true }
      volumes:
        - name: socket
          hostPath: { path: /run/muster, type: DirectoryOrCreate }
