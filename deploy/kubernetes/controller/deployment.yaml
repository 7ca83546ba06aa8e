# An unchanged controller that is fenced by its Lease, for Kubernetes 1.29 and later.
# docs/guides/controllers.md explains it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop-sidecar
data:
  sidecar.yaml: |
    data_dir: /var/lib/forgeyard-sidecar/data
    authority:
      addresses: ["authority.example.com:7400"]
      people_address: authority.example.com:7401
      ca_file: /etc/forgeyard-join/ca.pem
      join_token_file: /etc/forgeyard-join/join.token
    job:
      enabled: true   # the authority forgets the node of a pod that is gone
    providers:
      - name: cluster
        url: https://kubernetes.default.svc
        ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
        profile: kubernetes
        leader:
          lease: default/shop
          scope: acme/custom:shop
          listen: 127.0.0.1:6444
          dir: /run/forgeyard
          token_file: /var/run/secrets/account/token
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 2
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      serviceAccountName: shop
      # In an outage of the authority, the sidecar needs this long to release the scope.
      terminationGracePeriodSeconds: 240
      # The sidecar has to see which process has opened a connection.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: forgeyard-sidecar
          image: forgeyard
          restartPolicy: Always   # Kubernetes starts it before the controller, and stops it after the controller
          command: [forgeyard-sidecar, run, -c, /etc/forgeyard/sidecar.yaml]
          env:
            - name: FORGEYARD_SIDECAR_NODE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: FORGEYARD_SIDECAR_OPS_LISTEN, value: ":7410"}
          startupProbe:
            httpGet: {path: /readyz, port: 7410}
            periodSeconds: 1
            failureThreshold: 120
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: files, mountPath: /run/forgeyard}
            - {name: data, mountPath: /var/lib/forgeyard-sidecar}
            - {name: config, mountPath: /etc/forgeyard, readOnly: true}
            - {name: join, mountPath: /etc/forgeyard-join, readOnly: true}
      containers:
        - name: controller
          image: your-controller   # with leader election turned on
          env:
            - {name: KUBERNETES_SERVICE_HOST, value: 127.0.0.1}
            - {name: KUBERNETES_SERVICE_PORT, value: "6444"}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: files, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            - {name: account, mountPath: /var/run/secrets/account, readOnly: true}
      volumes:
        - {name: files, emptyDir: {}}
        - {name: data, emptyDir: {}}
        - {name: config, configMap: {name: shop-sidecar}}
        - name: join
          projected:
            sources:
              - serviceAccountToken: {audience: forgeyard, path: join.token, expirationSeconds: 3600}
              - configMap: {name: forgeyard-ca}
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - downwardAPI:
                  items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]
