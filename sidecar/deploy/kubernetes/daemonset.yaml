# One Muster agent per node. Pods on the node reach its socket at /run/muster/muster.sock, through a hostPath volume.
# Each member represents a node, and uses the node's network, address and name. No RBAC permissions are needed.
#
# The agent and its clients use hostPath volumes, so their namespaces need the Pod Security level `privileged`:
#   kubectl label namespace NAME pod-security.kubernetes.io/enforce=privileged
#
# Replace the Deployment `app` with your own. All traffic is encrypted with the key in this secret:
#   muster keys generate keys && kubectl create secret generic muster-keys --from-file=keys
apiVersion: v1
kind: Service
metadata:
  name: muster-nodes
  labels: { app.kubernetes.io/name: muster-nodes }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: muster-nodes }
  ports:
    - { name: muster-udp, port: 7946, protocol: UDP }
    - { name: muster-tcp, port: 7946, protocol: TCP }
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: muster-nodes
  labels: { app.kubernetes.io/name: muster-nodes }
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: muster-nodes }
  updateStrategy:
    # Update one node at a time: a voter can be replaced only while a majority of the voters is running.
    rollingUpdate: { maxUnavailable: 1 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: muster-nodes }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7980"
    spec:
      automountServiceAccountToken: false
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      terminationGracePeriodSeconds: 15
      tolerations:
        # Run on every node, including tainted ones.
        - { operator: Exists }
      securityContext:
        # hostPath directories belong to root, and fsGroup does not apply to them. The agent therefore runs as root, with
        # all capabilities dropped. The socket belongs to group 65532, so pods that use it must be in that group.
        runAsUser: 0
        runAsGroup: 0
        supplementalGroups: [65532]
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: muster
          image: muster
          imagePullPolicy: IfNotPresent
          args: [agent]
          env:
            - { name: MUSTER_CLUSTER, value: nodes }
            - name: MUSTER_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: HOST_IP
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
            # The node's primary address, IPv4 or IPv6. The ports are the defaults, 7946 and 7980.
            - { name: MUSTER_BIND, value: "$(HOST_IP)" }
            - { name: MUSTER_JOIN, value: "muster-nodes:7946" }
            - { name: MUSTER_KEY_FILE, value: /etc/muster/keys }
            # The number of nodes needed to form the initial cluster: more than half of the nodes, and no more than their total.
            - { name: MUSTER_EXPECT, value: "3" }
            - { name: MUSTER_DATA_DIR, value: /var/lib/muster/data }
            - { name: MUSTER_SOCKET_GROUP, value: "65532" }
            # Locking and attaching need write access to the API.
            - { name: MUSTER_ALLOW_GROUPS, value: "65532" }
            - { name: MUSTER_HTTP, value: "$(HOST_IP)" }
            - { name: MUSTER_LOG_FORMAT, value: json }
          ports:
            - { name: muster-udp, containerPort: 7946, hostPort: 7946, protocol: UDP }
            - { name: muster-tcp, containerPort: 7946, hostPort: 7946, protocol: TCP }
            - { name: muster-http, containerPort: 7980, hostPort: 7980, protocol: TCP }
          readinessProbe:
            httpGet: { path: /readyz, port: muster-http }
            periodSeconds: 5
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
      volumes:
        - name: socket
          hostPath: { path: /run/muster, type: DirectoryOrCreate }
        - name: data
          hostPath: { path: /var/lib/muster, type: DirectoryOrCreate }
        - name: keys
          secret: { secretName: muster-keys, defaultMode: 0400 }
---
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
        # The group that owns the socket and has write access to the API.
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
