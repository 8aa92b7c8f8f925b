# Lets the pods of one namespace use the priority class of the DaemonSet. Some clusters, such as GKE, refuse that class
# without a matching quota. This one limits nothing. It is not in the chart, because the role `admin` of a namespace
# may not create a quota.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: muster-critical-pods
spec:
  scopeSelector:
    matchExpressions:
      - { scopeName: PriorityClass, operator: In, values: [system-node-critical] }
