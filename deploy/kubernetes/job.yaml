# A job with a native sidecar, for Kubernetes 1.30 and later. docs/guides/kubernetes.md explains it.
apiVersion: batch/v1
kind: Job
metadata:
  name: deploy
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: deployer
      # In an outage of the authority, the sidecar needs this long to release the scope.
      terminationGracePeriodSeconds: 240
      # The sidecar has to see the processes of the job, and serves its own user only.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532   # it inspects only processes of its own primary group
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: forgeyard-sidecar
          image: forgeyard
          restartPolicy: Always   # Kubernetes starts it before the job, and stops it after the job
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
            - {name: socket, mountPath: /run/forgeyard}
            - {name: data, mountPath: /var/lib/forgeyard-sidecar}
            - {name: config, mountPath: /etc/forgeyard, readOnly: true}
            - {name: join, mountPath: /etc/forgeyard-join, readOnly: true}
      containers:
        - name: job
          image: your-job   # with the program forgeyard in it
          command: [forgeyard, run, --scope, "acme/environment:prod", --wait, 30m, --, ./deploy]
          env:
            - {name: FORGEYARD_SOCKET, value: /run/forgeyard/sidecar.sock}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            # The fence needs a user namespace and mounts. Under Pod Security baseline or restricted, use Localhost profiles.
            seccompProfile: {type: Unconfined}
            appArmorProfile: {type: Unconfined}
          volumeMounts:
            - {name: socket, mountPath: /run/forgeyard}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: data, emptyDir: {}}
        - {name: config, configMap: {name: forgeyard-sidecar}}
        - name: join
          projected:
            sources:
              - serviceAccountToken: {audience: forgeyard, path: join.token, expirationSeconds: 3600}
              - configMap: {name: forgeyard-ca}
