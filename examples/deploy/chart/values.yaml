# The number of members: 1, 3 or 5. Lowering it needs a step beforehand; see host/docs/reference/helm-chart.md.
replicaCount: 3

image:
  # Required. Build the image with examples/deploy/build, and push it to your registry.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  # "sha256:...", instead of the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

access:
  # "login": clients need a user. "open": every pod can read and write services and configurations.
  clients: login

# A Secret with the keys cluster-secret (at least 16 characters) and admin-password. By default both are generated at the
# first installation and then kept. Set this if the chart is rendered without access to the cluster, as by Argo CD or
# `helm template`: every rendering would generate new ones.
existingSecret: ""

# The content of muster.toml. The chart sets node.address, node.data-dir, lookup.type, access.clients,
# access.bootstrap-password and [cluster] through the environment, which takes precedence. Keep the default ports.
settings: ""

# Other clusters, to which callers fall back. Each becomes a [[site]] in muster.toml; see host/docs/operations/sites.md.
#   - name: east
#     urls: [https://east-1:8848/nacos, https://east-2:8848/nacos]   # its members, not a load balancer
#     namespace: prod
#     service: pay-*             # or a list, in which ! excludes: [pay-*, "!pay-ledger"]
#     group: "*"                 # optional, like the rest
#     remoteNamespace: 5c2f7a1e  # the ID of the namespace there, if it differs
#     clusters: {SH: HZ}         # renames the service clusters of the copies
#     tokenSecret: muster-east   # a Secret whose key `token` is an API key of that site
#     caSecret: muster-east      # a Secret whose key `ca.crt` has that site's CA
#     insecure: false            # allows a token with http://
sites: []

# Your own plugins, from one of these two. See host/docs/reference/helm-chart.md.
plugins:
  # A ConfigMap with the files. It holds at most 1 MiB.
  configMap: ""
  # An image that has the files in /plugins, and the program cp.
  image: ""

extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

persistence:
  # Without persistence, all data is lost when a majority of the pods is deleted at once.
  enabled: true
  size: 10Gi
  # Default: the cluster's default class.
  storageClass: ""

service:
  type: ClusterIP
  # The HTTP port. SDKs expect gRPC on this port plus 1000.
  port: 8848
  # The HTTP node port, required for the type NodePort. gRPC gets this port plus 1000.
  nodePort: null
  externalTrafficPolicy: ""
  loadBalancerSourceRanges: []
  annotations: {}

# A second Service under the name that your applications use for Nacos.
nacosService:
  enabled: false
  name: nacos-cs

# The DNS interface, as the Service NAME-dns on port 53, UDP and TCP. See host/docs/reference/dns.md.
dns:
  enabled: false
  # Ids of the namespaces to serve. Default: all. Required unless access.clients is "open", because DNS has no logins.
  namespaces: []
  # A fixed address from the cluster's service range, for the Corefile. Default: Kubernetes chooses one.
  clusterIP: ""

# For the console and the HTTP APIs. 2.x and 3.x SDKs also need the gRPC port, so give them a Service.
ingress:
  enabled: false
  className: ""
  # SDKs send passwords and tokens in the query. These turn off the access logs of ingress-nginx and Traefik.
  # Keep the query out of any other controller's access log, and out of error logs.
  annotations:
    nginx.ingress.kubernetes.io/enable-access-log: "false"
    traefik.ingress.kubernetes.io/router.observability.accesslogs: "false"
  hosts: []
  tls: []

metrics:
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
    # A Secret whose key `token` is an API key that allows node/*=r. Required unless access.clients is "open".
    tokenSecret: ""
    # "https" if the settings turn plaintext off. tlsConfig is passed to the Prometheus Operator as it is.
    scheme: http
    tlsConfig: {}

# Only for `helm template --show-only templates/maintenance.yaml`: a pod that runs `muster ARGS` on the volume of a stopped
# member, such as {member: 0, args: [raft, doctor]}. See host/docs/reference/helm-chart.md.
maintenance: {}

serviceAccount:
  create: true
  name: ""
  annotations: {}

# Allows one eviction at a time. Applies to three or more members; with fewer, it would block every drain or protect nothing.
podDisruptionBudget:
  enabled: true

resources:
  requests:
    cpu: 250m
    memory: 512Mi

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Otherwise every start would open the node's private files to the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# The HTTP port opens once the data is loaded. No probe depends on a quorum.
startupProbe:
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 300
livenessProbe:
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 2

# The pause between members in a rolling update, in which clients reconnect and register again.
minReadySeconds: 15
# Allows an upgrade that restarts members while another is not ready, which can cost the quorum. Set it for one upgrade only.
forceUpdate: false
# Longer than http.shutdown-timeout.
terminationGracePeriodSeconds: 30

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# Default: spread over machines and zones where possible.
topologySpreadConstraints: []
