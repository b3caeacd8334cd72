# Restores a backup of kubernetes-backup.yaml into the volume of the first pod. docs/backup.md has the steps around it.
# The other pods must start with empty volumes, so this cannot be an init container.

# The StatefulSet takes this claim for tideline-0. It must hold the logs of the whole cluster.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-tideline-0
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 20Gi } }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: tideline-restore
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: restore
          image: registry.invalid/tideline:0.7.0
          # For an earlier state, add: --until, '2026-03-01T09:00Z'
          command: [tideline, restore, /backups/first]
          env:
            - { name: TIDELINE_DATA_DIR, value: /var/lib/tideline/data }
          # The limit of the nodes, so that the restore can warn if the views may not fit.
          resources:
            limits: { memory: 2Gi }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/tideline }
            - { name: backups, mountPath: /backups, readOnly: true }
      volumes:
        - { name: data, persistentVolumeClaim: { claimName: data-tideline-0 } }
        - { name: backups, persistentVolumeClaim: { claimName: tideline-backups } }
