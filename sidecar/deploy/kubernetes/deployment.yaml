# A Deployment of three pods, each with Muster as a native sidecar (an init container that keeps running; Kubernetes 1.29 or later).
# The headless service resolves to all pods, and is used as the seed. No RBAC permissions are needed.
#
# Replace the container `app` with your own. All traffic is encrypted with the key in this secret:
#   muster keys generate keys && kubectl create secret generic muster-keys --from-file=keys
apiVersion: v1
kind: Service
metadata:
  name: muster
  labels: { app.kubernetes.io/name: muster }
spec:
  clusterIP: None
  # DNS must list every pod that may run an agent, including pods that are starting or terminating.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: app-with-muster }
  ports:
    - { name: muster-udp, port: 7946, protocol: UDP }
    - { name: muster-tcp, port: 7946, protocol: TCP }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
  labels: { app.kubernetes.io/name: app-with-muster }
spec:
  replicas: 3
  strategy:
    # Start a new pod before stopping an old one, so that a spare member can take over the vote.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  # Give a new pod time to join before the next one stops.
  minReadySeconds: 2
  selector:
    matchLabels: { app.kubernetes.io/name: app-with-muster }
  template:
    metadata:
      labels: { app.kubernetes.io/name: app-with-muster }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7980"
    spec:
      automountServiceAccountToken: false
      # Allow time for the agent to leave gracefully after the app has stopped.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # The volumes belong to this group, and every container is in it. So the app can open the socket (mode 0660).
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: muster
          image: muster
          imagePullPolicy: IfNotPresent
          # A native sidecar: starts before the app and stops after it.
          restartPolicy: Always
          args: [agent]
          env:
            - { name: MUSTER_CLUSTER, value: demo }
            - name: MUSTER_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # The pod's primary address, IPv4 or IPv6. The ports are the defaults, 7946 and 7980.
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - { name: MUSTER_BIND, value: "$(POD_IP)" }
            - { name: MUSTER_JOIN, value: "muster:7946" }
            - { name: MUSTER_KEY_FILE, value: /etc/muster/keys }
            # The number of pods needed to form a cluster: more than half of the replicas, and no more than their total.
            - { name: MUSTER_EXPECT, value: "3" }
            # A deleted pod never returns, so it hands over its vote before it stops.
            - { name: MUSTER_LEAVE_ON_TERMINATE, value: "true" }
            - { name: MUSTER_DATA_DIR, value: /var/lib/muster/data }
            # Locking and attaching need write access to the API.
            - { name: MUSTER_ALLOW_GROUPS, value: "65532" }
            - { name: MUSTER_HTTP, value: "$(POD_IP)" }
            - { name: MUSTER_LOG_FORMAT, value: json }
          ports:
            - { name: muster-udp, containerPort: 7946, protocol: UDP }
            - { name: muster-tcp, containerPort: 7946, protocol: TCP }
            - { name: muster-http, containerPort: 7980, protocol: TCP }
          # The app starts once the agent serves its socket. No probe uses `/readyz`, not even this one, which runs again
          # after each restart of the sidecar: a loss of quorum would remove the app from its service and block rollouts.
          startupProbe:
            httpGet: { path: /healthz, port: muster-http }
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /healthz, port: muster-http }
            periodSeconds: 10
            failureThreshold: 3
          resources:
            # The request is the agent's share of a busy node. With less, it renews locks too late. Set no CPU limit.
            requests: { cpu: 100m, memory: 16Mi }
            limits: { memory: 64Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: socket, mountPath: /run/muster }
            - { name: data, mountPath: /var/lib/muster }
            - { name: keys, mountPath: /etc/muster, readOnly: true }
      containers:
        - name: app
          image: muster
          imagePullPolicy: IfNotPresent
          # Attaches as an app, waits for the lock `leader`, and runs `muster watch` while it holds the lock.
          args: [attach, --name, app, --, muster, lock, leader, --, muster, watch]
          env:
            - { name: MUSTER_SOCKET, value: /run/muster/muster.sock }
          resources:
            requests: { cpu: 10m, memory: 16Mi }
            limits: { memory: 64Mi }
          securityContext:
            runAsUser: 1000
            runAsGroup: 1000
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: socket, mountPath: /run/muster }
      volumes:
        - name: socket
          emptyDir: { medium: Memory, sizeLimit: 1Mi }
        # Survives a restart of the sidecar, but not the deletion of the pod.
        - name: data
          emptyDir: {}
        - name: keys
          secret: { secretName: muster-keys, defaultMode: 0440 }
