# A daily backup of the cluster of kubernetes.yaml. docs/backup.md explains it.

# Give it a storage class that outlives the nodes' disks, or copy its files elsewhere.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: tideline-backups
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 100Gi } }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: tideline-backup
spec:
  schedule: '0 3 * * *'
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # An incomplete backup fails the pod, and is tried once more.
      backoffLimit: 1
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
            - name: backup
              image: registry.invalid/tideline:0.7.0
              # Kubernetes passes $$ on as $.
              command:
                - sh
                - -c
                - TIDELINE_PASSWORD=$$(head -n 1 "$PASSWORD_FILE") tideline backup "$FOLDER" && tideline verify "$FOLDER"
              env:
                # A restored cluster needs a new folder.
                - { name: FOLDER, value: /backups/first }
                - { name: PASSWORD_FILE, value: /secrets/admin-password }
                - { name: TIDELINE_USER, value: admin }
                - { name: TIDELINE_ADDRESS, value: 'tideline:7401' }
                - { name: TIDELINE_TLS, value: 'true' }
                - { name: NODE_EXTRA_CA_CERTS, value: /secrets/node.pem }
              securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: secrets, mountPath: /secrets, readOnly: true }
          volumes:
            - { name: backups, persistentVolumeClaim: { claimName: tideline-backups } }
            - name: secrets
              secret:
                secretName: tideline
                items: [{ key: node.pem, path: node.pem }, { key: admin-password, path: admin-password }]
