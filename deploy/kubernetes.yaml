# Three standalone nodes with users and TLS. docs/operations.md has the commands that create the secret and bring in views.

# Gives each node a name. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: tideline-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: tideline }
  ports:
    - { name: log, port: 7410 }
---
# Clients begin here.
apiVersion: v1
kind: Service
metadata:
  name: tideline
spec:
  selector: { app: tideline }
  ports:
    - { name: https, port: 7400 }
    - { name: native, port: 7401 }
    - { name: nest, port: 7402 }
    - { name: redis, port: 7403 }
    - { name: grpc, port: 7404 }
    - { name: kafka, port: 7405 }
---
# Writes need two of the three nodes.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tideline
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: tideline }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tideline
spec:
  serviceName: tideline-nodes
  replicas: 3
  # The nodes bootstrap the cluster together, so the first one cannot become ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: tideline }
  template:
    metadata:
      labels: { app: tideline }
    spec:
      # Kubernetes would set variables such as TIDELINE_PORT, which a node takes for options.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # Longer than the wait of preStop and TIDELINE_SHUTDOWN_TIMEOUT_MS together, so that a stop is a clean one.
      terminationGracePeriodSeconds: 330
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app: tideline }
      containers:
        - name: tideline
          # Replace it with the image that you built and pushed. This name is in no registry.
          image: registry.invalid/tideline:0.7.0
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: DOMAIN, value: 'tideline-nodes.$(NAMESPACE).svc.cluster.local' }
            - { name: TIDELINE_BIND, value: 0.0.0.0 }
            - { name: TIDELINE_ADVERTISE_HOST, value: '$(POD).$(DOMAIN)' }
            # The names of the Service that clients in other namespaces use.
            - { name: TIDELINE_ALLOWED_HOSTS, value: 'tideline.$(NAMESPACE),tideline.$(NAMESPACE).svc' }
            - { name: TIDELINE_JOIN, value: 'tideline-0.$(DOMAIN),tideline-1.$(DOMAIN),tideline-2.$(DOMAIN)' }
            # The root of a volume may have other files, such as lost+found.
            - { name: TIDELINE_DATA_DIR, value: /var/lib/tideline/data }
            - { name: TIDELINE_SHUTDOWN_TIMEOUT_MS, value: 20s }
            # A node does not start with a clock that is further ahead of its logs. After a longer stop, raise this for one start.
            - { name: TIDELINE_CLOCK_LEAP_MAX, value: 30d }
            - { name: TIDELINE_TLS_CERT, value: /secrets/node.pem }
            - { name: TIDELINE_TLS_KEY, value: /secrets/node.key }
            - { name: TIDELINE_ADMIN_PASSWORD_FILE, value: /secrets/admin-password }
            - { name: TIDELINE_JOIN_SECRET_FILE, value: /secrets/join-secret }
            - { name: TIDELINE_TOPICS, value: default }
            # Set it to /app/views if your image has a bundle there, as the Dockerfile describes.
            # A bundle without packages can also be at /views: kubectl create configmap tideline-views --from-file=views-bundle
            # After a change of that: kubectl rollout restart statefulset/tideline
            - { name: TIDELINE_VIEWS, value: '' }
            # With 'true', the nodes take the releases of `tideline deploy`. Whoever may deploy can then run any code in these pods, and read /secrets.
            - { name: TIDELINE_DEPLOYS, value: 'false' }
            # The database that topics follow or fill. A secret without this key leaves the variable unset.
            - name: TIDELINE_POSTGRES
              valueFrom: { secretKeyRef: { name: tideline, key: postgres-url, optional: true } }
            # For the command line in this container: in preStop, and with kubectl exec.
            - { name: TIDELINE_ADDRESS, value: '$(POD).$(DOMAIN):7401' }
            - { name: TIDELINE_TLS, value: 'true' }
            - { name: TIDELINE_USER, value: admin }
            - { name: NODE_EXTRA_CA_CERTS, value: /secrets/node.pem }
          resources:
            requests: { cpu: '1', memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          # A node opens its HTTP port after it has found its peers and recovered its logs.
          startupProbe:
            httpGet: { scheme: HTTPS, port: 7400, path: /livez }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { scheme: HTTPS, port: 7400, path: /livez }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { scheme: HTTPS, port: 7400, path: /readyz }
            periodSeconds: 5
            timeoutSeconds: 3
          # A pod stops once the others would go on without it, or after five minutes.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - TIDELINE_PASSWORD=`head -n 1 "$TIDELINE_ADMIN_PASSWORD_FILE"` tideline cluster may-stop --wait 5m
          volumeMounts:
            - { name: data, mountPath: /var/lib/tideline }
            - { name: secrets, mountPath: /secrets, readOnly: true }
            - { name: views, mountPath: /views, readOnly: true }
      volumes:
        - { name: secrets, secret: { secretName: tideline } }
        - { name: views, configMap: { name: tideline-views, optional: true } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 20Gi } }
