# A job whose sidecar is a second container, and ends by itself. docs/guides/kubernetes.md explains it.
# Kubernetes does not signal such a container when the job's container ends, so the sidecar watches job.pid_file.
apiVersion: batch/v1
kind: Job
metadata:
  name: deploy-plain
spec:
  backoffLimit: 0
  template:
    metadata:
      annotations:
        # The fence needs mounts. From Kubernetes 1.30 on, set appArmorProfile as job.yaml does.
        container.apparmor.security.beta.kubernetes.io/job: unconfined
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
      containers:
        - name: forgeyard-sidecar
          image: forgeyard
          command: [forgeyard-sidecar, run, -c, /etc/forgeyard/sidecar.yaml]
          env:
            - name: FORGEYARD_SIDECAR_NODE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: FORGEYARD_SIDECAR_JOB_PID_FILE, value: /run/forgeyard/job.pid}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: socket, mountPath: /run/forgeyard}
            - {name: data, mountPath: /var/lib/forgeyard-sidecar}
            - {name: config, mountPath: /etc/forgeyard, readOnly: true}
            - {name: join, mountPath: /etc/forgeyard-join, readOnly: true}
        - name: job
          image: your-job   # with the program forgeyard in it
          command:
            - sh
            - -ec
            # Kubernetes turns $$$$ into $$, which is the id of the shell.
            - |
              echo $$$$ > /run/forgeyard/job.pid
              forgeyard sidecar status --wait 2m
              exec forgeyard run --scope acme/environment:prod --wait 30m -- ./deploy
          env:
            - {name: FORGEYARD_SOCKET, value: /run/forgeyard/sidecar.sock}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            # The fence needs a user namespace. Under Pod Security baseline or restricted, use a Localhost profile.
            seccompProfile: {type: Unconfined}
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
