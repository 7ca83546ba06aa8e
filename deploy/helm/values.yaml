# README.md explains these values.

# The image of `make packages`, in your registry. Required.
image: ""
imagePullSecrets: []

# The Secret with the keys and certificates of `forgeyard-authority init`.
keysSecret: forgeyard-keys

# The Secret with the address of a Postgres database, and its key. Empty: the embedded store.
postgresSecret: ""
postgresSecretKey: url

# More than one needs Postgres.
replicas: 1

# Keys of authority.yaml. The chart sets the paths, `listen`, and the kind and address of the store.
config: {}

service:
  type: ClusterIP
  annotations: {}

storage:
  className: ""  # empty: the default of the cluster
  size: 10Gi     # of the embedded store

# For the Prometheus Operator.
monitoring:
  enabled: false
  labels: {}  # by which your Prometheus selects monitors and rules
  alerts: ""  # --set-file monitoring.alerts=deploy/prometheus/alerts.yaml

resources:
  requests: {cpu: 100m, memory: 128Mi}
nodeSelector: {}
tolerations: []
priorityClassName: ""

# Keys for each pod, under metadata and spec, and for each container of the chart.
# Lists are added to those of the chart. Any other key of spec or container replaces that of the chart.
pod: {}
container: {}
