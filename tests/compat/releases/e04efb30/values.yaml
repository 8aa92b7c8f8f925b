kind: DaemonSet
replicas: 3
cluster: ""
expect: 0
voters:
  nodeSelector: {}
join: []
image:
  repository: muster
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
key:
  existingSecret: ""
  existingSecretKey: keys
  value: ""
outageTolerance: ""
settings:
  log_format: json
resources:
  requests: { cpu: 100m, memory: 16Mi }
  limits: { memory: 128Mi }
app:
  containers: []
  volumes: []
  volumeClaimTemplates: []
  serviceAccountName: ""
  runAsUser: 1000
  runAsGroup: 1000
agent:
  runAsUser: null
  runAsGroup: null
fsGroup: null
persistence:
  size: 1Gi
  storageClass: ""
hostPaths:
  socket: /run/muster
  data: /var/lib/muster
dns:
  enabled: false
  domain: muster
  ttl: 0s
  clusterIP: ""
monitoring:
  annotations: true
  podMonitor:
    enabled: false
    interval: 15s
    job: muster
  rules: ""
  labels: {}
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
zoneSpread:
  enabled: true
  topologyKey: topology.kubernetes.io/zone
  whenUnsatisfiable: ScheduleAnyway
affinity: {}
nodeSelector:
  kubernetes.io/os: linux
tolerations: []
priorityClassName: null
podAnnotations: {}
podLabels: {}
minReadySeconds: null
terminationGracePeriodSeconds: 30
extraEnv: []
extraVolumeMounts: []
extraVolumes: []
nameOverride: ""
fullnameOverride: ""
serviceName: ""
selectorLabels: {}
