kind: DaemonSet
replicas: 3
cluster: ""
expect: 0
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
  limits: { memory: 64Mi }
app:
  containers: []
  volumes: []
  volumeClaimTemplates: []
  serviceAccountName: ""
  runAsUser: 1000
  runAsGroup: 1000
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
nodeSelector: {}
tolerations: []
priorityClassName: ""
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
