# Backups of the servers of statefulset.yaml, in their namespace (see docs/operations/backup-and-restore.md#back-up-regularly):
#   kubectl create secret generic trilog-backup --from-env-file=restic.env
#   kubectl apply -f deploy/backup/cronjobs.yaml
# With -g, tini passes a request to stop on to restic, which then removes its lock.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: trilog-backup-store
spec:
  schedule: "*/15 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      # A run that hangs would keep the next one from starting.
      activeDeadlineSeconds: 7200
      template:
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
          containers:
            - name: backup
              image: trilog-backup
              imagePullPolicy: IfNotPresent
              command: [tini, -g, --, trilog-backup, store]
              envFrom:
                - secretRef:
                    name: trilog-backup
              env:
                - name: TRILOG_BOOTSTRAP
                  value: trilog-0.trilog:9001,trilog-1.trilog:9001,trilog-2.trilog:9001
                - name: TRILOG_TOKEN_FILE
                  value: /etc/trilog/token
                - name: RESTIC_CACHE_DIR
                  value: /var/tmp/restic
                - name: TMPDIR
                  value: /var/tmp
              securityContext:
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
                capabilities:
                  drop: [ALL]
              volumeMounts:
                # It holds restic's cache.
                - name: scratch
                  mountPath: /var/tmp
                - name: secret
                  mountPath: /etc/trilog
          volumes:
            - name: scratch
              emptyDir: {}
            - name: secret
              secret:
                secretName: trilog
                defaultMode: 0440
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: trilog-backup-check
spec:
  schedule: "7 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      # A run that hangs would keep the next one from starting.
      activeDeadlineSeconds: 7200
      template:
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
          containers:
            - name: backup
              image: trilog-backup
              imagePullPolicy: IfNotPresent
              command: [tini, -g, --, trilog-backup, check]
              envFrom:
                - secretRef:
                    name: trilog-backup
              env:
                - name: RESTIC_CACHE_DIR
                  value: /var/tmp/restic
                - name: TMPDIR
                  value: /var/tmp
              securityContext:
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
                capabilities:
                  drop: [ALL]
              volumeMounts:
                # It holds restic's cache.
                - name: scratch
                  mountPath: /var/tmp
          volumes:
            - name: scratch
              emptyDir: {}
