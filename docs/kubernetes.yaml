# Three nodes on Kubernetes 1.28 or newer. docs/deploy.md explains how to create the Secret, deploy a game, upgrade
# and scale. `make kubernetes-test` follows those steps with a real API server and scheduler.

# Entry point for players, or for the ingress in front of the nodes.
apiVersion: v1
kind: Service
metadata:
  name: serverv2
  labels: { app: serverv2 }
spec:
  selector: { app: serverv2 }
  # Polling clients need sticky sessions. An ingress that routes directly to pods must hash the client's address:
  # a page on another origin sends no cookie.
  sessionAffinity: ClientIP
  ports:
    - { name: http, port: 8102, targetPort: http }
---
# Gives each pod a stable DNS name: serverv2-1.serverv2-nodes and so on.
apiVersion: v1
kind: Service
metadata:
  name: serverv2-nodes
  labels: { app: serverv2 }
spec:
  selector: { app: serverv2 }
  clusterIP: None
  # Nodes must be able to reach each other before they can become ready.
  publishNotReadyAddresses: true
  ports:
    - { name: peers, port: 18102, targetPort: peers }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: serverv2
  labels: { app: serverv2 }
spec:
  serviceName: serverv2-nodes
  replicas: 3
  # Node ids start at 1.
  ordinals: { start: 1 }
  selector:
    matchLabels: { app: serverv2 }
  # A new cluster forms only when all its nodes are up. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  # Lets load balancers detect a restarted node before the next one stops.
  minReadySeconds: 5
  template:
    metadata:
      labels: { app: serverv2 }
    spec:
      # Must exceed both DRAIN_NOTICE + DRAIN_PERIOD + 10 s and 15 s.
      terminationGracePeriodSeconds: 30
      # Service links would set variables that clash with settings, such as REDIS_PORT.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        # The image's user.
        runAsUser: 10001
        runAsGroup: 10001
        runAsNonRoot: true
        # Without this, volumes are owned by root.
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Spread the nodes over hosts and zones, so that the loss of one affects only one node. Both rules are preferences:
      # a strict rule leaves a pod Pending if the emptiest host is tainted, full, or cannot attach the pod's volume.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: serverv2 }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app: serverv2 }
      containers:
        - name: serverv2
          # The image in your registry, such as registry.example/serverv2:0.8.0.
          image: serverv2:0.8.0
          ports:
            - { name: http, containerPort: 8102 }
            - { name: peers, containerPort: 18102 }
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
            - name: CLUSTER_INSTANCE_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: CLUSTER_INSTANCE_HOST
              value: $(CLUSTER_INSTANCE_ID).serverv2-nodes
            - name: PEERS
              value: 1=serverv2-1.serverv2-nodes:18102,2=serverv2-2.serverv2-nodes:18102,3=serverv2-3.serverv2-nodes:18102
            - name: JWT_SECRET
              valueFrom:
                secretKeyRef: { name: serverv2, key: JWT_SECRET }
            # Set only while JWT_SECRET is being rotated.
            - name: JWT_SECRET_PREVIOUS
              valueFrom:
                secretKeyRef: { name: serverv2, key: JWT_SECRET_PREVIOUS, optional: true }
            - name: CLUSTER_SECRET
              valueFrom:
                secretKeyRef: { name: serverv2, key: CLUSTER_SECRET }
            # Lets `serverv2 deploy` add and update games. The nodes keep them in their volumes.
            - name: DEPLOY_SECRET
              valueFrom:
                secretKeyRef: { name: serverv2, key: DEPLOY_SECRET, optional: true }
            # Set only while DEPLOY_SECRET is being rotated.
            - name: DEPLOY_SECRET_PREVIOUS
              valueFrom:
                secretKeyRef: { name: serverv2, key: DEPLOY_SECRET_PREVIOUS, optional: true }
            # Serves the games at /play/.
            - name: PLAY_PAGE
              value: "true"
            # The pod network of your ingress, such as 10.244.0.0/16. Its forwarded client addresses are trusted.
            - name: TRUST_PROXY
              value: ""
            # The header that your ingress writes. All others are ignored.
            - name: CLIENT_IP_HEADER
              value: X-Forwarded-For
            # The origins of your web clients, such as https://game.example.
            - name: CORS_ORIGIN
              value: ""
            # Without an SMTP relay, players cannot register or log in by email.
            - name: EMAIL_FROM
              value: ""
            - name: EMAIL_FROM_NAME
              value: ""
            - name: SMTP_HOST
              value: ""
            - name: SMTP_PORT
              value: ""
            - name: SMTP_USER
              value: ""
            - name: SMTP_PASS
              valueFrom:
                secretKeyRef: { name: serverv2, key: SMTP_PASS, optional: true }
          # Allows five minutes for a node to replay a long Raft log.
          startupProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 2
            failureThreshold: 150
            timeoutSeconds: 2
          # Do not use /ready here: a node must not be restarted while it waits for the other nodes.
          livenessProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 10
            failureThreshold: 6
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /ready, port: http }
            periodSeconds: 1
            failureThreshold: 2
            timeoutSeconds: 2
          # Equivalent to the SIGTERM that follows, but safe to repeat, whereas a second signal stops a node
          # immediately. The command is killed with its container, so a FailedPreStopHook event with exit code 137 is
          # expected.
          lifecycle:
            preStop:
              exec:
                command: [serverv2, drain]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # A node derives its bounds from its limits, also after a resize (docs/deploy.md#resource-limits).
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            # No CPU limit: a leader that is throttled even briefly loses leadership.
            limits: { memory: 2Gi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: backups, mountPath: /backups }
      volumes:
        # Temporary space for `serverv2 backup`. Copy the file out, because this volume is deleted with the pod.
        - name: backups
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
# Limits evictions to one node at a time, which preserves the majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: serverv2
  labels: { app: serverv2 }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: serverv2 }
---
# Only the nodes can reach the peer port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: serverv2
  labels: { app: serverv2 }
spec:
  podSelector:
    matchLabels: { app: serverv2 }
  policyTypes: [Ingress]
  ingress:
    - ports:
        - { port: http }
    - from:
        - podSelector:
            matchLabels: { app: serverv2 }
      ports:
        - { port: peers }
